"""TLS of gRPC's library."""

from __future__ import annotations

import ssl
from pathlib import Path

import grpc

from dkronpy.util.tls.outgoing import TlsFiles, UnusableFile, client_context


def channel_credentials(peer: str, files: TlsFiles) -> grpc.ChannelCredentials:
    """Return credentials for TLS with `peer` from the files as they are now. Raises UnusableFile."""
    client_context(peer, files)  # checks the files: grpc would not say what is wrong with them
    trusted = files.ca or ssl.get_default_verify_paths().cafile  # or grpc uses its own authorities
    try:
        ca, cert, key = (None if file is None else Path(file).read_bytes() for file in (trusted, files.cert, files.key))
    except OSError as error:
        raise UnusableFile(f"can't use a file for TLS with {peer}: {error}") from error
    return grpc.ssl_channel_credentials(ca, key, cert)
