"""Provides the values for Dkron's mail and webhook templates, such as `{{.JobName}}`, about one execution."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from dkronpy.cluster.config.go_template import TemplateTime
from dkronpy.core.model.runs.execution import Execution

MAX_LISTED_EXECUTIONS: Final = 100


@dataclass(frozen=True, slots=True)
class DkronReport:
    execution: Execution
    output: str = ""
    group: Sequence[Execution] = ()
    """All executions of the run that have ended so far."""
    node: str = ""
    """The server that sends the report."""

    def value(self, field: str) -> str | TemplateTime:
        getters: dict[str, Callable[[], str | TemplateTime]] = {
            "Report": self._text,
            "JobName": lambda: self.execution.job,
            "ReportingNode": lambda: self.node,
            "StartTime": lambda: TemplateTime(self.execution.started),
            "FinishedAt": lambda: TemplateTime(self.execution.finished),
            "Success": lambda: _format_success(self.execution),
            "NodeName": lambda: self.execution.node,
            "Output": self._output,
        }
        return getters[field]()

    def _output(self) -> str:
        """Return the output. As in Dkron, its first line says why the execution failed."""
        execution = self.execution
        if execution.success or not execution.state.is_final:
            return self.output
        ended = execution.state.value if execution.exit_code is None else f"exit status {execution.exit_code}"
        return f"{execution.error or ended}\n{self.output}"

    def _text(self) -> str:
        execution = self.execution
        lines = [
            f"Executed: {execution.job}",
            f"Reporting node: {self.node}",
            f"Start time: {TemplateTime(execution.started)}",
            f"End time: {TemplateTime(execution.finished)}",
            f"Success: {_format_success(execution)}",
            f"Node: {execution.node}",
            f"Output: {self._output()}",
            f"Execution group: {execution.run_id}",
        ]
        if execution.scheduled_time != execution.fire:
            label = "Run again for" if execution.rerun_of else "Run for"
            lines.insert(1, f"{label}: {TemplateTime(execution.scheduled_time)}")
        for one in self.group[:MAX_LISTED_EXECUTIONS]:
            times = f"[Start]: {TemplateTime(one.started)} [End]: {TemplateTime(one.finished)}"
            lines.append(f"\t[Node]: {one.node} {times} [Success]: {_format_success(one)}")
        if len(self.group) > MAX_LISTED_EXECUTIONS:
            lines.append(f"\tand {len(self.group) - MAX_LISTED_EXECUTIONS} more")
        return "\n".join([*lines, ""])


def _format_success(execution: Execution) -> str:
    return "true" if execution.success else "false"
