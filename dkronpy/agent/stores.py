"""Creates the *store* (the key-value database with the jobs) and the *history* (the database of finished executions)
that the settings name. Servers use this module, and so do commands such as `dkron backup`."""

import secrets
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from importlib import import_module
from pathlib import Path
from typing import Any

from dkronpy.cluster.config import Backend, Settings
from dkronpy.cluster.replication.data_directory import DataDirectory, Membership, ReplicationError, StoreStage
from dkronpy.core.model.faults import StartError
from dkronpy.storage.history.contract import History, HistoryError, OutputLimit, keep_whole_output
from dkronpy.storage.history.options import HistoryOptions
from dkronpy.storage.store.contract import Store, StoreAccess, StoreError, StoreOptions
from dkronpy.util.files.durable import replace_file

# Each store is a folder in `dkronpy/storage/store`, named after its `--backend`. Its `store.py` has a function
# `create(options)`. Each kind of history is a folder in `dkronpy/storage/history`, named after its pip extra. Its
# `history.py` has the same function.


def _import_backend(module: str, purpose: str, extra: str) -> Any:
    """Import `module`. Raises StartError if it needs a package that is not installed."""
    try:
        return import_module(module)
    except ImportError as error:
        raise StartError(f"{purpose} needs a missing package ({error}): pip install 'dkronpy[{extra}]'") from error


def make_store(settings: Settings) -> Store:
    """Return the key-value store, not yet open. Raises StartError if its package is missing or an address is wrong."""
    backend = settings.backend
    directory = DataDirectory(settings.data_dir)
    # An embedded store that several servers share is an etcd process on each of them.
    if read_membership(settings).stage is StoreStage.MEMBER:
        return import_module("dkronpy.storage.store.etcd.store").EtcdStore(StoreAccess([directory.etcd_address]))
    access = StoreAccess(
        settings.backend_machine,
        user=settings.backend_username,
        password=settings.backend_password,
        sentinel_user=settings.backend_sentinel_username,
        sentinel_password=settings.backend_sentinel_password,
        ca_file=settings.backend_ca_file,
        cert_file=settings.backend_cert_file,
        key_file=settings.backend_key_file,
    )
    options = StoreOptions(directory.store, access)
    try:
        return _import_backend(f"dkronpy.storage.store.{backend}.store", f"backend {backend}", backend).create(options)
    except ValueError as error:
        raise StartError(f"backend-machine: {error}") from error


def read_membership(settings: Settings) -> Membership:
    """Return whether this server's store is external, its own, or shared with other servers. Raises StartError."""
    if settings.backend is not Backend.EMBEDDED:
        return Membership(StoreStage.OUTSIDE)
    try:
        return DataDirectory(settings.data_dir).load_membership()
    except (ReplicationError, OSError) as error:
        raise make_open_error(settings, error) from error


def make_open_error(settings: Settings, error: Exception) -> StartError:
    """Return the error for a store or history that can't be opened. It names the settings to check."""
    is_external = settings.backend is not Backend.EMBEDDED
    hint = " (check backend-machine, backend-username and backend-password)" if is_external else ""
    history = "" if settings.history_server is None else f" or the history in {settings.history_server} (history)"
    return StartError(f"can't open the {settings.backend} store{history or ' or its history'}: {error}{hint}")


def make_history(
    settings: Settings, store: Store, *, landmark: str = "", output_limit: OutputLimit = keep_whole_output
) -> History:
    """Return the run history, not yet open. For the options see `HistoryOptions`. Raises StartError if its package is
    missing or its address is wrong."""
    kind = settings.history_server or settings.history.partition(":")[0]
    options = HistoryOptions(
        settings.history,
        store,
        settings.keyspace,
        landmark,
        output_limit,
        password=settings.history_password,
        password_file=settings.history_password_file,
    )
    try:
        return _import_backend(f"dkronpy.storage.history.{kind}.history", f"a history in {kind}", kind).create(options)
    except ValueError as error:
        raise StartError(f"history: {error}") from error


async def open_database(stack: AsyncExitStack, settings: Settings, database: Store | History) -> None:
    """Open a store or a history until the stack is closed. Raises StartError."""
    try:
        await database.open()
    except (StoreError, HistoryError, OSError) as error:
        raise make_open_error(settings, error) from error
    stack.push_async_callback(database.close)


@asynccontextmanager
async def open_history(settings: Settings) -> AsyncGenerator[History]:
    """Open just the history, to read it. Raises StartError."""
    file = settings.history_file
    if file is not None and not file.exists():
        raise StartError(f"there is no history in {file}: set --history or --data-dir to where it is")
    store = make_store(settings)
    history = make_history(settings, store)
    async with AsyncExitStack() as stack:
        if settings.history == "store":
            await open_database(stack, settings, store)
        await open_database(stack, settings, history)
        yield history


# ---- The key that encrypts secrets in an embedded store if the cluster has no key. When the cluster gets one, or the
# store is moved, the old secrets can still be read with it.


def load_store_key(data_dir: Path, *, create: bool) -> tuple[bytes, ...]:
    """Return the key in the data directory, or nothing if there is none and `create` is false. Raises StartError."""
    path = DataDirectory(data_dir).store_key
    try:
        if create and not path.exists():
            replace_file(path, f"{secrets.token_hex(32)}\n")
        return (_read_key(path),) if path.exists() else ()
    except OSError as error:
        raise StartError(f"can't use {path}, which encrypts the secrets of channels: {error.strerror}") from error


def _read_key(path: Path) -> bytes:
    try:
        key = bytes.fromhex(path.read_text())
    except ValueError:
        key = b""
    if len(key) != 32:
        fix = "restore it from a backup of the data directory, or delete it and enter the secrets of all channels again"
        raise StartError(f"{path} is damaged: {fix}")
    return key
