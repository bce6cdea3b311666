"""The routes that predict what a change would do, and the routes of the timeline."""
