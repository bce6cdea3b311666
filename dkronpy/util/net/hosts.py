"""Joins and splits a host and a port. An IPv6 address has brackets only beside a port or in a URL."""

from ipaddress import IPv6Address


def join_host_port(host: str, port: int | str | None) -> str:
    """Return `host:port` or `[IPv6]:port`, as URLs have them. Without a port, return only the first part."""
    bracketed = f"[{host}]" if ":" in host and not host.startswith("[") else host
    return bracketed if port is None else f"{bracketed}:{port}"


def split_host_port(text: str, default_port: int | None = None) -> tuple[str, int]:
    """Return the host, without brackets, and the port. Raises ValueError, also if there is no port and no default.

    The last number of an IPv6 address without brackets, such as `::1:6868`, counts as its port."""
    host, _, port = text.rpartition(":")
    if port.isdecimal() and _is_host(host):
        return host.strip("[]"), int(port)
    if default_port is not None and _is_host(text):
        return text.strip("[]"), default_port
    raise ValueError(f"{text!r} is not an address: write host:port, with IPv6 addresses in brackets")


def _is_host(text: str) -> bool:
    if ":" not in text:
        return bool(text)
    try:
        IPv6Address(text.removeprefix("[").removesuffix("]"))
    except ValueError:
        return False
    return True
