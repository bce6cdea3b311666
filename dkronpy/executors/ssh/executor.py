"""The class of the `ssh` executor. Every node loads it, so the SSH library is only imported when a job runs."""

from contextlib import closing
from typing import TYPE_CHECKING

from dkronpy.core.options.strict_code import build_remote_code
from dkronpy.executors.contract import Executor, missing_package
from dkronpy.executors.ssh.options import SshOptions, parse_address

if TYPE_CHECKING:
    from dkronpy.executors.ssh.command import RemoteCommand


class Ssh(Executor[SshOptions]):
    """Runs a command on a host that has no agent."""

    command: RemoteCommand | None = None
    """The command, once the host may have started it."""

    async def run(self) -> int:
        from dkronpy.executors.ssh.command import RemoteCommand
        from dkronpy.executors.ssh.login import connect

        options = self.options
        address = parse_address(self.options.host)
        code = build_remote_code(options.command, hidden=True) if options.shell and options.strict else options.command
        with closing(await connect(address, options)) as connection:
            self.command = RemoteCommand(connection, str(address))
            await self.command.start(code, self.context.env, options.input, shell=options.shell)
            return await self.command.wait_for_exit_code()

    async def end(self, grace: float) -> None:
        if self.command is None:
            await super().end(grace)
        else:
            await self.command.stop(grace)

    @classmethod
    def missing(cls) -> str:
        return missing_package("asyncssh", "ssh")
