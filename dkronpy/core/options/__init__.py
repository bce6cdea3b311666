"""The options of executors and processors."""
