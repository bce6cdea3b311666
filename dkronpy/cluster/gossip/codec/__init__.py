"""Implements the wire format of memberlist and serf. Input is limited in size, and invalid input raises CodecError."""
