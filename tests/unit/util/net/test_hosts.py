"""Join and split a host and a port."""

import pytest

from dkronpy.util.net.hosts import join_host_port, split_host_port


@pytest.mark.parametrize(
    ("host", "text"), [("db1", "db1:80"), ("10.0.0.1", "10.0.0.1:80"), ("::1", "[::1]:80"), ("::", "[::]:80")]
)
def test_there_and_back(host, text):
    assert join_host_port(host, 80) == text
    assert split_host_port(text) == split_host_port(join_host_port(host, None), 80) == (host, 80)
    assert split_host_port(host, 80) == (host, 80)


@pytest.mark.parametrize("host", ["::1", "::", "fd00::1:5", "2001:db8:1:2:3:4:5:6"])
def test_ipv6_addresses_without_brackets(host):
    assert split_host_port(f"{host}:6868") == (host, 6868)


@pytest.mark.parametrize("text", ["", ":80", "db1", "db1:", "db1:x", "a:1:2", "[::1]", "[::1]:x"])
def test_invalid_addresses(text):
    with pytest.raises(ValueError, match="write host:port"):
        split_host_port(text)
