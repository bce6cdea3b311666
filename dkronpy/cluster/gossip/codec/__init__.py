"""The wire format of memberlist and serf. Pure. Limits the size of all input. Raises CodecError for invalid input."""
