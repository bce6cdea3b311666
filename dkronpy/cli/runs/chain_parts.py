"""Picks one chain from what `Client.chain` returns, which also has the jobs before and after it."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from dkronpy.client import Chain, ChainStep, Execution


def list_own_steps(chain: Chain, name: str) -> list[ChainStep]:
    """Until the chain `name` begins, it is its only step."""
    return [step for step in chain["steps"] if name in (step.get("chain"), step["job_name"])]


def find_try(chain: Chain, name: str) -> Execution | None:
    """Return the execution that has the outcome of the chain `name`. A try that is only requested has none yet."""
    runs = (run for each in chain.get("chains", ()) if each["job_name"] == name for run in each["runs"][:1])
    return next((execution for run in runs for execution in run["executions"]), None)


def find_outcome(chain: Chain, name: str) -> str:
    """Return the state of the run of the chain `name`, or "" if it has none yet."""
    return run["state"] if (run := find_try(chain, name)) else ""


def has_ended(chain: Chain, name: str) -> bool:
    return chain["ended"] or find_outcome(chain, name) not in ("", "queued", "running")
