"""Implements `dkron backup` and `dkron restore`. Both bypass the API: they open the store (jobs and scheduler state)
and the history (finished executions) directly, which they locate with the options of `dkron agent`."""

import secrets
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.agent_options import add_agent_command, load_config
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.parser import CommandParser, add_flag
from dkronpy.console.terminal import ProgressLine
from dkronpy.util.plain_text import join_names, pluralize

if TYPE_CHECKING:
    from dkronpy.agent.restore_gap import OpenRun, UnknownFires
    from dkronpy.cluster.config import Settings
    from dkronpy.storage.backup.file import BackupTrailer
    from dkronpy.storage.history.contract import History
    from dkronpy.storage.store.contract import Store

type _Restored = tuple[int, list[str], list[str], list[UnknownFires], list[OpenRun]]
"""The number of lines, the secrets that no key decrypts, warnings, and the work with an unknown outcome."""
type _StorageWork[T] = Callable[[Store, History], Awaitable[T]]

_BACKUP_SUMMARY: Final = "back up a cluster's jobs, state and history to a file"
_RESTORE_SUMMARY: Final = "restore a backup into a store that no server uses"
_HELP_DETAILS: Final = """\
Takes the options of `dkron agent` that locate the store and the history. Its
environment variables and configuration file (--config) apply too.
"""
_BACKUP_DETAILS: Final = f"""{_HELP_DETAILS}
The servers can keep running: the backup is a consistent snapshot. FILE is
readable only by its owner. If its secrets, links or ping URLs need another key
than --encrypt, that key is written to FILE.key."""
_RESTORE_DETAILS: Final = f"""{_HELP_DETAILS}
Checks the file before it writes anything. The store and the history must be
empty; --overwrite empties them first, but tokens and links that have ended
stay invalid. Reads FILE.key, if there is one.

Fires since the backup may have run. They are listed, and recorded with the
reason unknown_outcome instead of being repeated. If no server has run since
the backup, use --catch-up.

To try out a backup, use --paused: until `dkron unpause`, the servers start no
queued or scheduled runs, and send no notifications."""
_OVERWRITE_FLAG: Final = "--overwrite"
_PAUSED_FLAG: Final = "--paused"
_CATCH_UP_FLAG: Final = "--catch-up"
_WITHOUT_KEY_FLAG: Final = "--without-key"
_ALLOW_LOSS_FLAG: Final = "--allow-loss"
_MAX_LISTED_JOBS: Final = 50


def add_commands(commands: CommandParser) -> None:
    add_agent_command(commands, "backup", run_backup, _BACKUP_SUMMARY, _describe_backup)
    add_agent_command(commands, "restore", run_restore, _RESTORE_SUMMARY, _describe_restore)


def _describe_backup(parser: CommandParser) -> None:
    from dkronpy.cluster.config import SettingGroup, add_agent_arguments

    parser.details = _BACKUP_DETAILS
    parser.examples = ["dkron backup cluster.dkron"]
    parser.add_argument("file", metavar="FILE")
    add_agent_arguments(parser, [SettingGroup.STORAGE])


def _describe_restore(parser: CommandParser) -> None:
    from dkronpy.cluster.config import SettingGroup, add_agent_arguments

    parser.details = _RESTORE_DETAILS
    parser.examples = ["dkron restore cluster.dkron --backend etcd …"]
    parser.add_argument("file", metavar="FILE")
    add_flag(parser, _OVERWRITE_FLAG, "empty the store and the history first")
    add_flag(parser, _PAUSED_FLAG, "run no job and notify nobody until `dkron unpause`")
    add_flag(parser, _CATCH_UP_FLAG, "start the runs that came due since the backup, as after an outage")
    add_flag(parser, _WITHOUT_KEY_FLAG, "if the key is lost, restore without links and ping URLs")
    add_flag(parser, _ALLOW_LOSS_FLAG, "continue even if the history here can't keep everything")
    add_agent_arguments(parser, [SettingGroup.STORAGE])


def run_backup(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.agent.features import FEATURE_KINDS
    from dkronpy.agent.restore_checks import find_undecryptable, needs_key
    from dkronpy.agent.stores import load_store_key, read_membership
    from dkronpy.cluster.replication.data_directory import StoreStage
    from dkronpy.storage.backup.encryption import KEY_BYTES, ValueEncrypter, key_file_of, read_key_file, write_key_file
    from dkronpy.storage.backup.file import BackupWriter
    from dkronpy.storage.backup.take import PAGE_ENTRIES, UNLIMITED_PAGE_ENTRIES, take_backup
    from dkronpy.storage.catalog.keys import Keys
    from dkronpy.storage.catalog.writers.secrets import SecretCipher
    from dkronpy.storage.store.embedded.store import SqliteStore

    path, settings = _parse_arguments("backup", arguments.words)
    keys = Keys(settings.keyspace, FEATURE_KINDS)

    async def work(store: Store, history: History) -> tuple[BackupTrailer, bool, bool]:
        """Return the trailer, whether the backup needs the file with a key, and whether it needs the cluster key."""
        with BackupWriter(path) as writer, ProgressLine("lines written:") as progress:
            cluster_keys = _load_cluster_keys(settings)
            known = load_store_key(settings.data_dir, create=False) or read_key_file(path)
            own_key = known[0] if known else secrets.token_bytes(KEY_BYTES)
            encrypter = ValueEncrypter(writer.write, keys, SecretCipher(lambda: (*cluster_keys, own_key)))
            await take_backup(
                store,
                history,
                keys,
                encrypter.write,
                backend=settings.backend,
                now=time.time_ns(),
                page=UNLIMITED_PAGE_ENTRIES if isinstance(store, SqliteStore) else PAGE_ENTRIES,
                progress=progress.update,
            )
            uses_own_key = encrypter.has_encrypted and not cluster_keys
            if uses_own_key := uses_own_key or await needs_key(store, keys, own_key, cluster_keys):
                write_key_file(path, own_key)
            uses_cluster_key = encrypter.has_encrypted and bool(cluster_keys)
            uses_cluster_key = uses_cluster_key or bool(await find_undecryptable(store, keys, [own_key]))
            return writer.finish(), uses_own_key, uses_cluster_key

    async def back_up() -> tuple[BackupTrailer, bool, bool]:
        # The stage says whether this server has no store yet, has its own, or is a member of the embedded etcd cluster.
        stage = read_membership(settings).stage
        if stage is StoreStage.NEW:
            raise UsageError(f"no store in the data directory {settings.data_dir}: set --data-dir")
        if stage is StoreStage.MEMBER:
            return await _with_member_storage(context, settings, work)
        return await _with_storage(settings, work)

    trailer, uses_own_key, uses_cluster_key = _run(back_up())
    result = {"file": str(path), "values": trailer.values, "executions": trailer.executions, "sha256": trailer.sha256}
    message = f"Backed up {trailer.values} keys and {pluralize(trailer.executions, 'execution')} to {path}."
    if uses_own_key:
        message += f"\nThe key of its secrets is in {key_file_of(path)}. A restore needs both files."
    if uses_cluster_key:
        message += "\nA restore also needs the cluster key (--encrypt)."
    context.output.print_result({**result, "key_file": str(key_file_of(path)) if uses_own_key else ""}, message)


async def _with_member_storage[T](context: CommandContext, settings: Settings, work: _StorageWork[T]) -> T:
    """Call `work` with the storage of a server that runs an embedded etcd. If etcd is down, use a copy of its files."""
    from tempfile import TemporaryDirectory

    from dkronpy.cluster.replication.data_directory import DataDirectory
    from dkronpy.cluster.replication.snapshots import read_pages_from_disk, write_store
    from dkronpy.core.model.faults import StartError
    from dkronpy.storage.store.contract import StoreUnavailableError
    from dkronpy.storage.store.embedded.store import SqliteStore

    try:
        return await _with_storage(settings, work)
    except StartError as error:
        if not isinstance(error.__cause__, StoreUnavailableError):
            raise
    with TemporaryDirectory(dir=settings.data_dir) as folder:
        copy = await write_store(Path(folder), read_pages_from_disk(DataDirectory(settings.data_dir)))
        context.note("dkron: this server is stopped, so the backup lacks what other servers have stored since")
        return await _with_storage(settings, work, SqliteStore(copy))


def run_restore(context: CommandContext, arguments: Namespace) -> None:
    from dkronpy.agent.features import FEATURE_KINDS
    from dkronpy.agent.restore_access import describe_revived, find_revived, list_credentials
    from dkronpy.agent.restore_checks import find_missing_references, find_undecryptable, needs_key
    from dkronpy.agent.restore_gap import find_open_runs, find_unknown_fires
    from dkronpy.agent.restore_losses import predict_restore_losses
    from dkronpy.agent.startup import create_private_directory, lock_data_directory
    from dkronpy.agent.stores import load_store_key, open_database
    from dkronpy.cluster.config import Backend
    from dkronpy.storage.backup.encryption import decrypt_values, key_file_of, read_key_file
    from dkronpy.storage.backup.file import read_backup
    from dkronpy.storage.backup.restore import restore
    from dkronpy.storage.catalog.keys import Keys
    from dkronpy.storage.catalog.writers.secrets import NoKeyError, SecretCipher

    flags = (_OVERWRITE_FLAG, _PAUSED_FLAG, _CATCH_UP_FLAG, _WITHOUT_KEY_FLAG, _ALLOW_LOSS_FLAG)
    overwrite, paused, catch_up, without_key, allow_loss = (flag in arguments.words for flag in flags)
    path, settings = _parse_arguments("restore", [word for word in arguments.words if word not in flags])
    keys = Keys(settings.keyspace, FEATURE_KINDS)
    key_hint = f"put the backup's key at {key_file_of(path)}, or pass the old cluster's --encrypt"
    revived: dict[str, list[str]] = {}

    def load_server_keys() -> tuple[bytes, ...]:
        return *load_store_key(settings.data_dir, create=False), *_load_cluster_keys(settings)

    def load_cipher() -> SecretCipher:
        all_keys = (*read_key_file(path), *load_server_keys())
        return SecretCipher(lambda: all_keys)

    def verify() -> None:
        for _ in decrypt_values(read_backup(path), load_cipher(), without_key=without_key):
            pass

    async def work(store: Store, history: History, replaced: Store | None = None) -> _Restored:
        async def install_key() -> None:
            for key in read_key_file(path):
                if await needs_key(store, keys, key, load_server_keys()):
                    _install_store_key(settings.data_dir, key)

        if not allow_loss and (losses := predict_restore_losses(read_backup(path), history, keys)):
            fix = f"Name a database with --history, here and on the servers, or use {_ALLOW_LOSS_FLAG}."
            raise CommandError("nothing was restored: a history in the store is too short", notes=[*losses, fix])
        valid = await list_credentials(replaced or store, keys, settings.data_dir)
        with ProgressLine("lines restored:") as progress:
            line_count = await restore(
                path,
                store,
                history,
                keys,
                overwrite=overwrite,
                progress=progress.update,
                paused_at=time.time_ns() if paused else None,
                unknown_until=0 if catch_up else time.time_ns(),
                cipher=load_cipher(),
                without_key=without_key,
                replaced=replaced,
                finish=install_key,
            )
        revived.update(find_revived(valid, await list_credentials(store, keys, settings.data_dir)))
        undecryptable = await find_undecryptable(store, keys, load_server_keys())
        warnings = await find_missing_references(store, keys, settings)
        unknown = [] if catch_up else await find_unknown_fires(store, keys)
        return line_count, undecryptable, warnings, unknown, [] if catch_up else await find_open_runs(store, keys)

    async def restore_exclusively() -> _Restored:
        if settings.backend is not Backend.EMBEDDED:
            return await _with_storage(settings, work)
        create_private_directory(settings.data_dir)
        async with AsyncExitStack() as stack:
            # The lock ensures that no server uses the data directory during the restore.
            stack.enter_context(lock_data_directory(settings.data_dir))
            if (replaced := await _leave_cluster(settings, verify, overwrite=overwrite)) is not None:
                await open_database(stack, settings, replaced)
            return await _with_storage(settings, partial(work, replaced=replaced))

    try:
        line_count, undecryptable, warnings, unknown, open_runs = _run(restore_exclusively())
    except NoKeyError:
        way_out = f"{_WITHOUT_KEY_FLAG} restores everything else"
        raise CommandError(f"no key here decrypts the links and ping URLs in {path}: {key_hint}; {way_out}") from None
    message = f"Restored {path}: {line_count} lines."
    if paused:
        message += "\nScheduling and notifications are paused. To resume them: dkron unpause"
    else:
        message = "\n".join([message, *_describe_open_runs(open_runs), *_describe_unknown_fires(unknown)])
    result = {
        "file": str(path),
        "lines": line_count,
        "paused": paused,
        "unreadable": undecryptable,
        "warnings": warnings,
        "unknown_outcome": unknown,
        "open_runs": open_runs,
        "valid_again": revived,
    }
    context.output.print_result(result, "\n".join([message, *describe_revived(revived)]))
    for warning in warnings:
        context.warn(f"warning: {warning}")
    if undecryptable:
        context.note(
            f"dkron: warning: no key here decrypts {join_names(undecryptable)}. Start the servers with the old "
            f"cluster's --encrypt. If it had none, first copy {key_file_of(path).name} or its store.key to "
            f"{settings.data_dir / 'store.key'}. Without the key, you have to set these secrets again."
        )


def _describe_open_runs(runs: Sequence[OpenRun]) -> Iterator[str]:
    if runs:
        yield f"{pluralize(len(runs), 'run')} had not ended at the backup. Once the servers are up, check each."
        yield "If its work is missing, run it again:"
    yield from (f"  dkron job rerun {run['job']} {run['run_id']}" for run in runs[:_MAX_LISTED_JOBS])
    if len(runs) > _MAX_LISTED_JOBS:
        yield "`dkron execution list` shows the rest, as missed or lost."


def _describe_unknown_fires(unknown: Sequence[UnknownFires]) -> Iterator[str]:
    if unknown:
        count = pluralize(len(unknown), "job")
        yield f"{count} came due since the backup, and may have run. The servers won't repeat that."
        yield "Once they are up, check whose work is missing. Each of these commands runs all such fires of its job:"
    for fires in unknown[:_MAX_LISTED_JOBS]:
        yield f"  dkron job backfill {fires['job']} --from {fires['first']} --to {fires['last']} --policy failed"
    if len(unknown) > _MAX_LISTED_JOBS:
        yield "`dkron execution list --status missed` shows the rest, with the reason unknown_outcome."


async def _leave_cluster(settings: Settings, verify: Callable[[], None], *, overwrite: bool) -> Store | None:
    """Detach this server from its embedded etcd cluster, if it has one, so that the backup can replace its store.
    Return a copy of what that cluster has stored, if it can be read. Raises CommandError, BackupError and OSError."""
    from dkronpy.agent.stores import read_membership
    from dkronpy.cluster.replication.data_directory import DataDirectory, StoreStage
    from dkronpy.cluster.replication.snapshots import back_up_etcd_records
    from dkronpy.storage.store.embedded.store import SqliteStore

    membership = read_membership(settings)
    if membership.stage is StoreStage.ALONE:
        return None
    directory = DataDirectory(settings.data_dir)
    if not membership.cluster:
        directory.set_store_aside()
        return None
    if not overwrite:
        raise CommandError(
            f"{settings.data_dir} belongs to a cluster: stop all its servers and use --overwrite, which replaces the "
            "data of all of them, or name another --data-dir"
        )
    verify()
    has_copy = await back_up_etcd_records(directory)
    directory.start_over(membership)
    return SqliteStore(directory.old_store) if has_copy else None


def _load_cluster_keys(settings: Settings) -> tuple[bytes, ...]:
    """Return the keys that `encrypt` stands for, the primary one first. Raises GossipError."""
    from dkronpy.cluster.gossip.files import GossipFiles

    if settings.encrypt is None:
        return ()
    return tuple(GossipFiles(settings.data_dir / "gossip").load_keyring(settings.encrypt).keys)


def _install_store_key(data_dir: Path, key: bytes) -> None:
    """Make a key the data directory's own. An earlier one is kept, because other backups may need it."""
    from dkronpy.agent.startup import create_private_directory
    from dkronpy.cluster.replication.data_directory import DataDirectory
    from dkronpy.util.files.durable import replace_file

    create_private_directory(data_dir)
    path = DataDirectory(data_dir).store_key
    if path.exists():
        path.rename(f"{path}.old")
    replace_file(path, f"{key.hex()}\n")


def _parse_arguments(command: str, arguments: Sequence[str]) -> tuple[Path, Settings]:
    """Return the file that the arguments name, and the settings that locate the store and the history."""
    files: list[str] = []
    settings = load_config(arguments, files).settings
    if len(files) != 1:
        raise UsageError(f"name one file: dkron {command} FILE")
    if files == ["-"]:
        raise UsageError(f"a backup can't go through a pipe: name a file, as in dkron {command} cluster.dkron")
    return Path(files[0]), settings


async def _with_storage[T](settings: Settings, work: _StorageWork[T], store: Store | None = None) -> T:
    """Open the configured history and store (or else `store`, if given), and call `work` with them."""
    from dkronpy.agent.stores import make_history, make_store, open_database

    async with AsyncExitStack() as stack:
        store = store or make_store(settings)
        history = make_history(settings, store)
        await open_database(stack, settings, store)
        await open_database(stack, settings, history)
        return await work(store, history)


def _run[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine. Raises CommandError if it fails."""
    import asyncio

    from dkronpy.cluster.gossip.context import GossipError
    from dkronpy.cluster.replication.data_directory import ReplicationError
    from dkronpy.core.model.faults import StartError
    from dkronpy.storage.backup.file import BackupError
    from dkronpy.storage.history.contract import HistoryError
    from dkronpy.storage.store.contract import StoreError

    try:
        return asyncio.run(coroutine)
    except (BackupError, StartError, GossipError, ReplicationError, StoreError, HistoryError) as error:
        raise CommandError(str(error)) from error
