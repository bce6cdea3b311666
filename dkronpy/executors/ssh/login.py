"""Logs in to hosts whose keys are known."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, cast

import asyncssh

from dkronpy.executors.contract import Failed, missing_package

if TYPE_CHECKING:
    from dkronpy.executors.ssh.options import Address, SshOptions

UNREACHED: Final = 255
"""The exit code if the host can't be reached, as that of the command `ssh`."""
_LOGIN_TIMEOUT: Final = 30
"""Seconds for logging in."""
_ALIVE_EVERY: Final = 15
"""Seconds of silence until the host is asked for a sign of life. After three without an answer, it is gone."""
_EVERYBODYS: Final = "/etc/ssh/ssh_known_hosts"
_PUBLIC_KEY: Final = re.compile(r"\S+ AAAA\S+")
_WRONG_PASSPHRASE: Final = re.compile(r"Incorrect passphrase|Unable to decrypt|Invalid PEM private key")
"""PEM has no checksum, so a wrong passphrase may also look like a damaged key."""


async def connect(address: Address, options: SshOptions) -> asyncssh.SSHClientConnection:
    """Log in. Raises Failed, which says what to do."""
    login = None
    try:
        login = _Login(address, options.known_hosts)
        return await asyncssh.connect(
            address.host,
            address.port or (),
            username=address.user or (),
            password=partial(login.send_password, options.password) if options.password else None,
            passphrase=options.passphrase or None,
            **_keys(options),
            known_hosts=login.known,
            client_factory=lambda: login,
            agent_forwarding=False,
            x11_forwarding=False,
            connect_timeout=_LOGIN_TIMEOUT,
            keepalive_interval=_ALIVE_EVERY,
            keepalive_count_max=3,
        )
    except asyncssh.PermissionDenied as error:
        assert login is not None
        raise Failed(login.rejection(address, options), UNREACHED) from error
    except (asyncssh.KeyImportError, asyncssh.KeyEncryptionError) as error:
        raise Failed(_unreadable(str(error), options), UNREACHED) from error
    except (asyncssh.Error, OSError, ValueError) as error:  # the configuration raises ValueError
        if login is not None and login.refusal:
            raise Failed(login.refusal, UNREACHED) from error
        reason = f"no answer within {_LOGIN_TIMEOUT} s" if isinstance(error, TimeoutError) else error
        raise Failed(f"can't log in to {address}: {reason}", UNREACHED) from error


def _keys(options: SshOptions) -> dict[str, object]:
    """Return the options for the private key. If the job has one, or only a password, nothing else is tried."""
    if not options.key:
        return {} if _tries_keys(options) else {"client_keys": None}
    is_text = "PRIVATE KEY-----" in options.key
    key = asyncssh.import_private_key(options.key, options.passphrase or None) if is_text else options.key
    return {"client_keys": [key], "agent_path": None}


def _tries_keys(options: SshOptions) -> bool:
    return bool(options.key or options.passphrase or not options.password)


def _unreadable(reason: str, options: SshOptions) -> str:
    """Return why a private key can't be read, with the fix. The library only tells that by its text."""
    if reason.startswith("Passphrase"):
        return "the key is encrypted: write passphrase, as a secret"
    if "bcrypt" in reason and (missing := missing_package("bcrypt", "ssh")):
        return f"this node can't open a key with a passphrase, because {missing}"
    if options.passphrase and _WRONG_PASSPHRASE.match(reason):
        return "passphrase: doesn't open the key: correct it"
    return f"key: is not a private key that can be used ({reason}): write one in the format of OpenSSH or PEM"


class _KnownHosts(asyncssh.SSHClient):
    """Accepts hosts with known keys only, and says how to accept another one."""

    def __init__(self, address: Address, text: str) -> None:
        """`text` is a public key, a file, or nothing for the files that `ssh` reads."""
        self.refusal = ""
        self._file = ""
        if keys := _PUBLIC_KEY.findall(text):
            self.known = asyncssh.import_known_hosts("".join(f"* {key}\n" for key in keys))
            return
        if text:
            files = [text]
        else:
            usual = asyncssh.SSHClientConnectionOptions(host=address.host, client_keys=None)
            configured = cast("list[str]", usual.known_hosts)
            files = [*(configured or ["~/.ssh/known_hosts"]), _EVERYBODYS]
        paths = [Path(file).expanduser() for file in files]
        self._file = str(paths[0])
        self.known = asyncssh.read_known_hosts([str(path) for path in paths if path.exists()])

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        """Called for a key that is not known."""
        usual = port == asyncssh.DEFAULT_PORT
        name = host if usual else f"[{host}]:{port}"
        changed = any(asyncssh.match_known_hosts(self.known, host, addr, None if usual else port)[:2])
        accept = f"ssh-keyscan -p {port} {host} >> {self._file}"
        if not self._file:
            accept = f"write known_hosts: {' '.join(key.export_public_key().decode().split()[:2])}"
        elif changed:
            accept = f"ssh-keygen -R '{name}' -f {self._file}; {accept}"
        self.refusal = (
            f"{name} {'has another key than before' if changed else 'is not a known host'}: it offers "
            f"{key.get_fingerprint()} ({key.get_algorithm()}). If `ssh-keygen -lf` shows the same there for a file in "
            f"/etc/ssh, accept it on this node as the agent's user: {accept}"
        )
        return False


class _Login(_KnownHosts):
    """Notes which ways to log in the host takes. The library asks for more of each once the job's own are used up."""

    _reached = _takes_keys = _takes_passwords = False

    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        self._reached = True

    def public_key_auth_requested(self) -> None:
        self._takes_keys = True

    def password_auth_requested(self) -> None:
        self._takes_passwords = True

    def send_password(self, password: str) -> str:
        """Called when the host asks for the password, also by a question of its own."""
        self._takes_passwords = True
        return password

    def rejection(self, address: Address, options: SshOptions) -> str:
        """Return what the host has rejected, with the fix."""
        if not self._reached:
            return f"the jump host for {address} rejects the login: it needs one of the agent user's own keys"
        keys, password = _tries_keys(options), bool(options.password)
        said: list[str] = []
        if keys and self._takes_keys:
            fix = "check the user's name, and that ~/.ssh/authorized_keys there has the public key"
            hint = "" if options.key or options.passphrase else "; for an encrypted key, write passphrase"
            said.append(f"rejects the {'key' if options.key else 'keys of the agent user'}: {fix}{hint}")
        elif keys:
            said.append("takes no keys" + ": write password" * (not password))
        if password and self._takes_passwords:
            said.append("rejects the password: check password and the user's name")
        elif password:
            said.append("takes no passwords" + ": write key" * (self._takes_keys and not keys))
        return f"{address} {'; it '.join(said)}"
