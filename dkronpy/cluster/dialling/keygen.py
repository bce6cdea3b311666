"""Makes an agent's key, unless its file exists, and prints the public key in hex. This runs as a process of its own,
because `cryptography` would stay in the agent's memory."""

import sys
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from dkronpy.util.files.durable import replace_file


def ensure_key(file: Path) -> bytes:
    """Return the public key."""
    if not file.exists():
        file.parent.mkdir(mode=0o700, exist_ok=True)
        form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        replace_file(file, Ed25519PrivateKey.generate().private_bytes(*form).decode())
    key = serialization.load_pem_private_key(file.read_bytes(), None)
    return key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)


if __name__ == "__main__":
    sys.stdout.write(ensure_key(Path(sys.argv[1])).hex())
