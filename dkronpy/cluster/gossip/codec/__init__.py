"""Implements the wire format of memberlist and serf. All input is limited in size, and invalid input raises
CodecError."""
