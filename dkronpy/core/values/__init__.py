"""The values that records are made of, and how they are read from what users write."""
