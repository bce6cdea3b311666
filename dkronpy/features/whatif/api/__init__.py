"""The routes that say what a change would do, and those of the timeline."""
