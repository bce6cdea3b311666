"""The routes for migrating jobs from other schedulers: cutovers, comparisons and pasted crontabs."""
