"""The history: the database of finished executions and their output. `contract` defines its interface."""
