"""Runs the texts of strict jobs on this node, and finds out where they have stopped."""

import logging
import os
import shutil
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.stops import explain_stop, is_early_stop
from dkronpy.core.options import strict_code
from dkronpy.core.options.checks import is_check
from dkronpy.core.options.script import Script
from dkronpy.core.options.shell import SHELL_ARGV, ShellConfig
from dkronpy.core.options.strict import find_strict_text
from dkronpy.runner.run_files import RunFiles
from dkronpy.runner.system.process import UnixAccount

if TYPE_CHECKING:
    from dkronpy.runner.local_execution import LocalExecution

log = logging.getLogger(__name__)

_SYSTEM_PATH: Final = "/bin:/usr/bin:/usr/local/bin:/run/current-system/sw/bin"
"""Where bash is searched. Unlike the agent's PATH, these are open to every user."""


class StrictShell:
    """The node's bash, or else its /bin/sh."""

    def __init__(self, files: RunFiles) -> None:
        self._files = files
        self._bash = shutil.which("bash", path=_SYSTEM_PATH)
        self._argv = (self._bash, *strict_code.BASH_OPTIONS) if self._bash else SHELL_ARGV[:1]

    def convert(self, config: ShellConfig) -> ShellConfig:
        """Return the options with the command or script that really runs."""
        if not config.strict:
            return config
        if config.script is None:
            return replace(config, argv=(*self._argv, "-c", strict_code.with_prefix(config.argv[-1])))
        content = strict_code.with_prefix(config.script.content.decode()).encode()
        return replace(config, argv=self._argv, script=Script(content, self._argv))

    def build_variables(self, dispatch: Dispatch, result_file: str, account: UnixAccount | None) -> dict[str, str]:
        """Return the variable with the prologue, if the text needs one. `result_file` is "" if the disk is full."""
        if not strict_code.has_several_commands(text := find_strict_text(dispatch.executor, dispatch.config)):
            return {}
        if not self._bash:
            return {strict_code.PROLOGUE_VARIABLE: strict_code.build_sh_prologue(text)}
        path = os.devnull
        try:
            if result_file and not is_check(dispatch.config):
                path = self._files.create_stop_file(result_file, account)
        except OSError as error:
            log.warning("a run of %s can't say where it stops: %s", dispatch.job, error)
        return {strict_code.PROLOGUE_VARIABLE: strict_code.build_bash_prologue(path)}


def find_explained_text(dispatch: Dispatch) -> str | None:
    """Return the text whose shell may report a stop."""
    text = find_strict_text(dispatch.executor, dispatch.config)
    return text.replace("\r\n", "\n") if text and strict_code.has_several_commands(text) else None


def take_stop_explanation(execution: LocalExecution, files: RunFiles, *, has_failed: bool) -> tuple[str, bool]:
    """Delete the reports of an execution that has ended. Return where it has stopped, or "", and if that was early."""
    if execution.strict_text is None:
        return "", False
    output = execution.output
    reports = (
        output.tail.decode(errors="replace") if execution.accepted.hosted else files.take_stop_reports(execution.id)
    )
    if not has_failed:
        return "", False
    text = execution.strict_text if output.mask is None else output.mask.mask_text(execution.strict_text)
    return explain_stop(text, reports), is_early_stop(execution.strict_text, reports)
