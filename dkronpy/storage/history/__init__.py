"""The history: finished executions and their output. `contract` defines what every kind of history does."""
