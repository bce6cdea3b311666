"""A part of the package above, whose fixtures it shares."""
