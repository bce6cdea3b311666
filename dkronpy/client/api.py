"""Defines the blocking Python client, which has a method for each route of the HTTP API.

`.ci/async_client.py` generates the asynchronous client from this file, so run it after each change."""

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Final, Self
from urllib.parse import quote

from dkronpy import client as shapes  # The package loads its types on first use, which keeps commands quick.
from dkronpy.client.encoding import encoded
from dkronpy.client.local_port import DEFAULT_URL
from dkronpy.client.transport import Servers, Waiting
from dkronpy.client.values import Chunk, ClientError, NotFound, Piece, Unavailable, Unreachable, certificates

_RETRY_DELAYS_SECONDS: Final = (0.1, 1.0, 2.0)


class Client:
    """A client for the API of a cluster.

    `url` is a server's base URL. It may use `https`, and may have a path before `/v1`. With several URLs, in a list or
    between commas, the client goes on with the next when one fails. `token` is sent as a bearer token. `timeout` (s)
    limits connecting and each wait for data.

    For `https`, `ca_file` names the authorities to trust instead of the system's, and `cert_file` and `key_file` the
    client's certificate, all in PEM. They default to $DKRON_API_CA_FILE, $DKRON_API_CERT_FILE and $DKRON_API_KEY_FILE.
    An empty text means no file.

    A *fire* is a time at which a job is due. It starts a *run*, which is identified by its `group` number and has an
    *execution* for each node and attempt. A *shadow* is a job whose fires start nothing, because it is being migrated
    and its *old scheduler* still runs it. docs/concepts/glossary.md defines all terms.

    All methods may raise `Unreachable`, `Refused` or a subclass of them."""

    def __init__(
        self,
        url: str | Sequence[str] = DEFAULT_URL,
        *,
        token: str = "",
        timeout: float = 30.0,
        ca_file: str | None = None,
        cert_file: str | None = None,
        key_file: str | None = None,
    ) -> None:
        """Does not connect yet. Raises ValueError if the URL or the token is invalid."""
        self._http = Servers(url, token, timeout, certificates(ca_file, cert_file, key_file))

    @property
    def url(self) -> str:
        """The base URL of the server that was asked last, without a trailing slash."""
        return self._http.latest.url

    @property
    def stale_since(self) -> str | None:
        """None if the last response was up to date. If the server could not read its store, the time of the response's
        data (RFC 3339)."""
        return self._http.latest.stale_since

    @property
    def replayed(self) -> bool:
        """Whether the last request changed nothing, because one with its idempotency key had been carried out."""
        return self._http.latest.replayed

    def close(self) -> None:
        """Close the connection. The next request opens it again."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # jobs

    def jobs(self, query: Mapping[str, str] | None = None) -> list[shapes.Job]:
        """Return all jobs. `query` filters and sorts them: `search`, `status`, `disabled`, `tags[k]`, `_sort`, …"""
        return self._request("GET", "/v1/jobs", query=query)

    def search(self, words: str, limit: int = 10) -> list[shapes.Job]:
        """Return the jobs that have all these words, the best first."""
        return self._request("GET", "/v1/search", query={"search": words, "limit": str(limit)})

    def folders(self, by: str, query: Mapping[str, str] | None = None) -> list[shapes.Folder]:
        """Return the folders into which jobs can be sorted `by` their `name`, `owner`, `tag`, `group`, `calendar` or
        `metadata[KEY]`. `query` filters the jobs as in `jobs`."""
        return self._request("GET", "/v1/folders", query={**(query or {}), "by": by})[by]

    def zones(self) -> dict[str, str]:
        """Return the time zone of each job that sets its own."""
        return self._request("GET", "/v1/zones")

    def job(self, name: str) -> shapes.Job:
        return self.read_job(name)[0]

    def read_job(self, name: str) -> tuple[shapes.Job, str]:
        """Return a job and its entity tag, which `put_job` accepts."""
        return self._read(_job_path(name))

    def put_job(
        self,
        job: shapes.JobInput | Mapping[str, Any],
        *,
        etag: str = "",
        create: bool = False,
        verbatim: bool = False,
        idempotency_key: str | None = None,
    ) -> shapes.Job:
        """Create or replace a job. Options such as `command` and `url` may stand at the top level, as in files. Times
        may be a `datetime` with a zone, and durations a `timedelta`. A `datetime` as the `schedule` fires once. With
        the schedule "now", the job is manual, and runs once as soon as it is stored.

        With `etag`, raise `Conflict` if the job has changed since it was read; with `create`, if it already exists.
        With `verbatim`, decimal numbers keep their spelling, as in `apply`. With one server, only "now" and `@after`
        get an `idempotency_key` by default. Raises ValueError for a time without a zone, or an option given twice."""
        from dkronpy.client.job_input import prepare_job  # Most commands don't need it.

        fields = prepare_job(job)
        query = None
        if fields.get("schedule") == "now":
            fields["schedule"] = "@manually"
            query = {"runoncreate": "true"}
        path = _job_path(str(job["name"]))
        headers = {"Content-Type": "application/json", **_conditions(etag, create)}
        body = encoded(fields) if verbatim else fields
        # These start a run even if they come late, after the first request's job has run and deleted itself.
        runs_again = query or "@after" in str(fields.get("schedule"))
        if runs_again or idempotency_key is not None or len(self._http.servers) > 1:
            return self._send_once("PUT", path, idempotency_key, headers, body=body, query=query)
        return self._request("PUT", path, body=body, headers=headers)

    def delete_job(self, name: str, *, force: bool = False) -> shapes.Job:
        """Delete a job, or a chain with its steps, and return it as it was. `undelete_job` can bring it back for 7
        days. `force` deletes a chain even if a run has yet to run a step with `on`."""
        return self._request("DELETE", _job_path(name), query={"force": "true"} if force else None)

    def deleted_jobs(self) -> list[shapes.DeletedJob]:
        """Return the deleted jobs that can be brought back, the last deleted first."""
        return self._request("GET", "/v1/deleted-jobs")

    def undelete_job(self, name: str) -> shapes.Job:
        """Bring back the last deleted job of this name, with its versions and history."""
        return self._request("POST", f"/v1/deleted-jobs/{_escape(name)}/undelete")

    def purge_job(self, name: str) -> list[shapes.DeletedJob]:
        """Delete all deleted jobs of this name for good, and return them."""
        return self._request("DELETE", f"/v1/deleted-jobs/{_escape(name)}")

    def placement(self, name: str) -> shapes.Placement:
        """Return on how many nodes a job would run now, and why."""
        return self._request("GET", f"{_job_path(name)}/placement")

    def changes(self, name: str) -> list[dict[str, Any]]:
        """Return the changes of a job's definition, newest first: `at`, `by`, `action`, `changes` and the `job`."""
        return self._request("GET", f"{_job_path(name)}/changes")

    def take_job(self, name: str) -> shapes.Job:
        """Detach a job from the directory on the servers that defines it, so that the API can change it."""
        return self._request("PATCH", _job_path(name), query={"take": "true"}, body={})

    def toggle_job(self, name: str, *, idempotency_key: str | None = None) -> shapes.Job:
        """Disable an enabled job, or enable a disabled one."""
        return self._post_once(f"{_job_path(name)}/toggle", None, idempotency_key)

    def set_disabled(self, name: str, disabled: bool) -> shapes.Job:
        return self._request("PATCH", _job_path(name), body={"disabled": disabled})

    def rename_job(self, name: str, new_name: str) -> shapes.Renamed:
        """Rename a job, with its history, dependents and silences. Its runs in flight continue."""
        return self._request("POST", f"{_job_path(name)}/rename", body={"name": new_name})

    def set_shadow(self, name: str, shadow: bool) -> shapes.Job:
        """Make a job a shadow, or let it run. This changes nothing in the job's old scheduler."""
        return self._request("PATCH", _job_path(name), body={"shadow": shadow})

    def run_job(
        self,
        name: str,
        env: Mapping[str, str] | None = None,
        *,
        parameters: Mapping[str, object] | None = None,
        at: str | datetime | None = None,
        type: str | None = None,
        description: str | None = None,
        idempotency_key: str | None = None,
        nodes: Sequence[str] | None = None,
        tags: Mapping[str, str] | None = None,
    ) -> int:
        """Run a job now, or `at` a time (RFC 3339 or a `datetime` with a zone), optionally with environment variables
        and parameters. Return the run's group at once, before the run has started; `wait` waits for its end.

        `nodes` and `tags` narrow the job's tags for this run.
        Calls with the same `idempotency_key` start only one run, and return the same group."""
        from dkronpy.client.job_input import as_json

        given = {
            "env": dict(env) if env else None,
            "parameters": dict(parameters) if parameters else None,
            "at": as_json(at, "at"),
            "type": type,
            "description": description,
            "nodes": nodes,
            "tags": dict(tags) if tags else None,
        }
        body = {name: value for name, value in given.items() if value is not None}
        response = self._post_once(f"{_job_path(name)}/run", body or None, idempotency_key)
        return int(response["run"]["group"])

    def rerun(
        self,
        name: str,
        run: int | str | None = None,
        *,
        nodes: str | Sequence[str] | None = None,
        parameters: Mapping[str, object] | None = None,
        dry_run: bool = False,
        idempotency_key: str | None = None,
    ) -> shapes.Rerun:
        """Run a job again with the scheduled time, parameters and environment of `run`, by default of its newest
        failure that has not been made up for. Return at once; `wait` waits for the end of the result's `run`.

        `nodes` is "failed", "all" or a list of names. Default: the failed nodes, or all if the run succeeded."""
        path = _job_path(name) if run is None else f"{_job_path(name)}/runs/{_escape(str(run))}"
        body = {"nodes": nodes, "parameters": dict(parameters or {}), "dry_run": dry_run}
        return self._post_once(f"{path}/rerun", body, idempotency_key)

    def try_job(
        self,
        job: Mapping[str, Any],
        parameters: Mapping[str, object] | None = None,
        *,
        nodes: str | Sequence[str] | None = None,
    ) -> dict[str, Any]:
        """Run a job once without saving it, with the values of its `parameters`. Return at once. The result has
        `warnings`, and the temporary `job_name` and the `run_id` for `wait`.

        `nodes` is "all" that its tags pick, or a list of names. Default: one of them."""
        body = encoded({**job, "values": dict(parameters or {}), **({} if nodes is None else {"nodes": nodes})})
        return self._send_once("POST", "/v1/trials", None, {"Content-Type": "application/json"}, body=body)

    def wait(self, job: str, run: int | str, *, timeout: float | None = None) -> shapes.RunResult:
        """Wait until a run, such as the one that `run_job` returned, has ended on all its nodes, including retries.

        Raises TimeoutError if that takes more than `timeout` seconds. Continues when a server restarts; raises
        `Unreachable` or `Unavailable` only after a minute without an answer."""
        waiting = Waiting(timeout, f"run {run} of job {job} has not ended within {timeout} s")
        while True:
            try:
                if self.run_result(job, run, output=False)["state"] == "ended":
                    return self.run_result(job, run)
                pause = waiting.answered()
            except (Unreachable, Unavailable) as error:
                pause = waiting.failed(error)
            self._http.sleep(pause)

    def run_result(self, job: str, run: int | str, *, output: bool = True) -> shapes.RunResult:
        """Return how far a run has come, and its executions, with or without their output. Every run is found from the
        moment it is triggered."""
        query = None if output else {"output_size_limit": "0"}
        return self._request("GET", f"{_job_path(job)}/runs/{_escape(str(run))}", query=query)

    def chain(self, job: str, run: int | str) -> shapes.Chain:
        """Return the chain to which a run belongs: the state and the runs of each step, and whether it has `ended`."""
        return self._request("GET", f"{_job_path(job)}/runs/{_escape(str(run))}/chain")

    def ask_backfill(
        self, name: str, wanted: Mapping[str, Any], *, idempotency_key: str | None = None
    ) -> shapes.BackfillAnswer:
        """Run a job for past fires. `wanted` has the fields `from`, `to`, `policy` and `parallel`. If it has `dry_run`,
        only return the fires that would run."""
        return self._post_once(f"{_job_path(name)}/backfill", wanted, idempotency_key)

    def comparisons(self, *, agreed_for: str = "") -> list[shapes.Comparison]:
        """Return how each job's fires compare with its old scheduler's runs, the worst first. A job has the status
        `green` once both have agreed for the duration `agreed_for`, by default `7d`."""
        return self._request("GET", "/v1/comparisons", query={"agreed_for": agreed_for})

    def comparison(self, name: str, *, agreed_for: str = "") -> shapes.ComparisonDetails:
        """Return one job's comparison, with each machine and the newest differences."""
        return self._request("GET", f"{_job_path(name)}/comparison", query={"agreed_for": agreed_for})

    def add_observations(self, observations: Sequence[Mapping[str, Any]]) -> None:
        """Submit runs that were read from an old scheduler's log, so that the cluster compares jobs with them."""
        self._request("POST", "/v1/comparisons", body={"observations": observations})

    def backfills(self) -> list[shapes.Backfill]:
        """Return the newest backfill of each job that has had one, the latest first."""
        return self._request("GET", "/v1/backfills")

    def cancel_backfill(self, name: str) -> shapes.Backfill:
        """Start no more fires of a job's backfill. Runs in flight continue."""
        return self._request("DELETE", f"{_job_path(name)}/backfill")

    def refresh_comparisons(self) -> str:
        """Have the cluster ask the old schedulers now, and wait for that, at most 15 s. Return why the comparisons may
        not be current; "" if they are."""
        return self._request("POST", "/v1/comparisons/refresh")["lacking"]

    def set_counterpart(self, name: str, counterpart: Mapping[str, Any]) -> None:
        """Link a job to its definition in the old scheduler. The cluster then compares the two."""
        self._request("PUT", f"{_job_path(name)}/counterpart", body=dict(counterpart))

    def forget_counterpart(self, name: str) -> None:
        """Stop comparing a job with its old scheduler."""
        self._request("DELETE", f"{_job_path(name)}/counterpart")

    def moves(self) -> list[shapes.Move]:
        """Return the migration state of each job that has an old scheduler, including which side runs it."""
        return self._request("GET", "/v1/moves")

    def take_over(self, name: str, *, by_hand: bool = False) -> shapes.Move:
        """Start the cutover of a shadow: stop it in its old scheduler and run it here. `moves` shows the progress. With
        `by_hand`, you stop it there yourself, and its fires wait until you call `finish_switch`."""
        return self._request("POST", f"{_job_path(name)}/take", body={"by_hand": by_hand})

    def give_back(self, name: str, *, by_hand: bool = False) -> shapes.Move:
        """Start to roll a job back to its old scheduler. This is the reverse of `take_over`."""
        return self._request("POST", f"{_job_path(name)}/give-back", body={"by_hand": by_hand})

    def finish_switch(self, name: str, *, at: str | None = None) -> shapes.Move:
        """Complete a manual cutover or rollback. `at` is when you changed the old scheduler; the default is now."""
        return self._request("POST", f"{_job_path(name)}/switch", body={"at": at})

    def cancel_switch(self, name: str) -> shapes.Move:
        """Cancel a cutover or rollback that is manual or has not begun."""
        return self._request("DELETE", f"{_job_path(name)}/switch")

    def graph(self, name: str | None = None) -> list[shapes.GraphJob]:
        """Return the jobs that have parents or dependents, or only the named job and the jobs connected with it."""
        path = f"{_job_path(name)}/graph" if name else "/v1/graph"
        return self._request("GET", path)["jobs"]

    def triggers(self, job: str = "") -> list[shapes.Trigger]:
        """Return the triggers of one job, or of all jobs, whose runs have not started. The earliest is first."""
        return self._request("GET", f"{_job_path(job)}/triggers" if job else "/v1/triggers")

    def cancel_trigger(self, job: str, group: int | str) -> shapes.Trigger:
        """Cancel a trigger whose run has not started, and return it."""
        return self._request("DELETE", f"{_job_path(job)}/triggers/{_escape(str(group))}")

    def approvals(self, job: str = "") -> list[shapes.Approval]:
        """Return the runs of one job, or of all jobs, that wait for approval. The oldest is first."""
        return self._request("GET", "/v1/approvals", query={"job": job} if job else None)

    def approval(self, job: str, run: int | str) -> shapes.Approval:
        """Return a run that waits for approval. Raises `Conflict` if it doesn't."""
        return self._request("GET", f"{_job_path(job)}/runs/{_escape(str(run))}/approval")

    def approve(self, job: str, run: int | str, *, comment: str = "") -> shapes.Approval:
        """Let a run start that waits for approval. Raises `Conflict` if it doesn't wait."""
        return self._request("POST", f"{_job_path(job)}/runs/{_escape(str(run))}/approve", body={"comment": comment})

    def reject(self, job: str, run: int | str, *, comment: str = "") -> shapes.Approval:
        """Skip a run that waits for approval. Raises `Conflict` if it doesn't wait."""
        return self._request("POST", f"{_job_path(job)}/runs/{_escape(str(run))}/reject", body={"comment": comment})

    def create_link(self, job: str, body: Mapping[str, Any], *, idempotency_key: str | None = None) -> shapes.Link:
        """Create a signed URL that runs a job without a token. Only this response contains its `path`."""
        return self._post_once(f"{_job_path(job)}/links", body, idempotency_key)

    def links(self, job: str = "") -> list[shapes.Link]:
        """Return the signed links of one job, or of all jobs, without their paths."""
        return self._request("GET", f"{_job_path(job)}/links" if job else "/v1/links")

    def revoke_link(self, job: str, link: str) -> shapes.Link:
        """Revoke a link, and return it as it was."""
        return self._request("DELETE", f"{_job_path(job)}/links/{_escape(link)}")

    def take_link(self, job: str, link: str) -> shapes.Link:
        """Take a link over, so that it no longer ends with its owner but with the caller. Its URL stays the same."""
        return self._request("PUT", f"{_job_path(job)}/links/{_escape(link)}/owner")

    def restore(self, jobs: Sequence[Mapping[str, Any]]) -> None:
        """Store jobs with their counters, in any order. If one is invalid, none is stored."""
        self._request("POST", "/v1/restore", query={"atomic": "true"}, body=jobs)

    def apply(
        self,
        jobs: Sequence[Mapping[str, Any]],
        *,
        dry_run: bool = False,
        calendars: Mapping[str, Mapping[str, Any]] | None = None,
        channels: Sequence[str] = (),
        secrets: Sequence[str] = (),
        strict: bool = False,
        applied_set: str = "",
        prune: bool = False,
        delete: bool = False,
        force: bool = False,
        groups: Sequence[str] = (),
        roles: Sequence[str] = (),
        variables: Sequence[str] = (),
        chains: Sequence[str] = (),
        end_runs: bool = False,
    ) -> list[shapes.Applied]:
        """Create or change the jobs that differ, parents before their dependents. If one is invalid, none is written.

        With `dry_run`, only return what would change. The jobs may then name `calendars`, `channels`, `groups`,
        `roles`, `secrets` and the cluster's `variables` that you will create first. `strict` makes warnings errors.
        `prune` disables the other jobs of the `applied_set`, or deletes them with `delete`; `force` does so even if it
        looks like a mistake. The jobs replace the `chains`, whose other stored steps are deleted. `end_runs` kills the
        open runs of the chains that get a new version."""
        pending = {"calendars": calendars, "channels": channels, "groups": groups, "roles": roles, "secrets": secrets}
        pending["variables"] = variables
        options = {"strict": strict, "applied_set": applied_set, "prune": prune, "delete": delete, "force": force}
        options |= {"chains": chains, "end_runs": end_runs}
        body = {"jobs": jobs, "dry_run": dry_run} | {key: value for key, value in (pending | options).items() if value}
        return self._request("POST", "/v1/apply", body=encoded(body), headers={"Content-Type": "application/json"})

    def what_if(self, question: Mapping[str, Any]) -> shapes.WhatIf:
        """Return what a change would do to the runs of a period, and write nothing. The `question` may have `jobs`,
        `calendars`, `deleted_jobs`, `deleted_calendars`, `timezone`, `away`, `from`, `to` and `busiest`."""
        return self._request("POST", "/v1/whatif", body=encoded(question), headers={"Content-Type": "application/json"})

    def timeline(self, query: Mapping[str, str] | None = None) -> shapes.TimelinePage:
        """Return past and upcoming runs for a chart. The `query` may have `by` (job, node or group), `from`, `to`,
        `cells`, `search`, `job`, `node`, `group`, `offset` and `limit`."""
        return self._request("GET", "/v1/timeline", query=query)

    def coming_overlaps(self, query: Mapping[str, str] | None = None) -> shapes.ComingOverlaps:
        """Return where jobs will overlap if they take their usual time. The `query` may have `from`, `to`, `search`,
        `job`, `node` and `group`."""
        return self._request("GET", "/v1/timeline/overlaps", query=query)

    def preview_timeline(self, job: str, fire: str, to: str) -> shapes.TimelinePreview:
        """Return the job's schedule and overlaps if one of its fires moved `to` another time (both in RFC 3339), and
        write nothing."""
        return self._request("POST", "/v1/timeline/preview", body={"job": job, "fire": fire, "to": to})

    def next_fires(self, name: str, count: int) -> list[shapes.Fire]:
        return self._request("GET", f"{_job_path(name)}/next", query={"count": str(count)})["fires"]

    def preview(self, definition: Mapping[str, Any], *, count: int = 5) -> list[shapes.Fire]:
        """Return the next fires for the scheduling fields of a job, which need not exist."""
        body = {**definition, "count": count}
        return self._request("POST", "/v1/schedule/preview", body=body)["fires"]

    def preview_crontab(self, text: str, options: Mapping[str, Any] | None = None) -> shapes.CrontabPreview:
        """Return the jobs that the lines of a crontab would become, and write nothing. The `options` may have `system`,
        `cron`, `user`, `timezone`, `tags`, `owner`, `prefix` and `names`."""
        return self._request("POST", "/v1/crontab/preview", body={**(options or {}), "text": text})

    def explain(self, name: str, at: str | None = None, *, minute: bool = False, around: int = 0) -> shapes.Explanation:
        """Explain why a job ran, did not run, ran late or will run `at` a time (RFC 3339; default: its next fire).

        If nothing happened in that second, `minute` looks in the whole minute. `around` is the number of fires and runs
        that are described before and after that time."""
        query = {"minute": str(minute).lower(), "around": str(around)}
        return self._request("GET", f"{_job_path(name)}/explain", query={**query, "at": at} if at else query)

    def executors(self) -> list[shapes.Executor]:
        """Return what jobs can run, and the nodes that can run it."""
        return self._request("GET", "/v1/executors")

    def executor(self, name: str) -> shapes.Executor:
        return self._request("GET", f"/v1/executors/{_escape(name)}")

    # external runs: jobs that run outside the cluster and report to it

    def put_record(self, job: str, record: str, fields: Mapping[str, Any]) -> None:
        """Report a run of a job with the executor `external`. `record` is the id that the sender gave it. Later reports
        of the same run add what they know."""
        self._request("PUT", _record_path(job, record), body=fields, only_adds=True)

    def put_record_output(self, job: str, record: str, offset: int, data: bytes) -> None:
        """Append to the output of an external run, from byte `offset` on."""
        path = f"{_record_path(job, record)}/output"
        self._request("PUT", path, query={"offset": str(offset)}, body=data, only_adds=True)

    def ping_url(self, job: str, *, renew: bool = False) -> dict[str, str]:
        """Return the `path` of the URL at which an external job reports its runs without a token, and the
        whole `url` if the server knows it. `renew` replaces it by a new one."""
        return self._request("POST" if renew else "GET", f"{_job_path(job)}/ping")

    # concurrency groups

    def groups(self) -> list[shapes.ConcurrencyGroup]:
        """Return all concurrency groups that are defined or that jobs name."""
        return self._request("GET", "/v1/groups")

    def group(self, name: str) -> shapes.ConcurrencyGroup:
        return self.read_group(name)[0]

    def read_group(self, name: str) -> tuple[shapes.ConcurrencyGroup, str]:
        """Return a group and its entity tag, which `define_group` accepts."""
        return self._read(f"/v1/groups/{_escape(name)}")

    def define_group(
        self,
        name: str,
        places: int,
        description: str = "",
        *,
        take: bool = False,
        etag: str = "",
        create: bool = False,
        per_node: bool = False,
    ) -> shapes.ConcurrencyGroup:
        """Create or change a group that allows `places` runs at once, in the cluster or `per_node`. `take` detaches a
        group that a directory on the servers defines. `etag` and `create` are as for `put_job`."""
        body = {"max": places, "description": description} | ({"per_node": True} if per_node else {})
        query = {"take": "true"} if take else None
        return self._request(
            "PUT", f"/v1/groups/{_escape(name)}", query=query, body=body, headers=_conditions(etag, create)
        )

    def undefine_group(self, name: str, *, take: bool = False) -> shapes.ConcurrencyGroup:
        """Delete a group, and return it as it was. Raises `Conflict` while jobs name it. `take` allows this even if a
        directory on the servers defines it."""
        query = {"take": "true"} if take else None
        return self._request("DELETE", f"/v1/groups/{_escape(name)}", query=query)

    # saved views of the dashboard

    def views(self) -> list[shapes.SavedView]:
        return self._request("GET", "/v1/views")

    def put_view(self, name: str, address: str) -> shapes.SavedView:
        """Save an address of the dashboard, such as `#/jobs?status=outage`, for everybody."""
        return self._request("PUT", f"/v1/views/{_escape(name)}", body={"address": address})

    def delete_view(self, name: str) -> shapes.SavedView:
        return self._request("DELETE", f"/v1/views/{_escape(name)}")

    # calendars

    def calendars(self) -> list[shapes.Calendar]:
        return self._request("GET", "/v1/calendars")

    def calendar(self, name: str) -> shapes.Calendar:
        return self.read_calendar(name)[0]

    def read_calendar(self, name: str) -> tuple[shapes.Calendar, str]:
        """Return a calendar and its entity tag, which `put_calendar` accepts."""
        return self._read(f"/v1/calendars/{_escape(name)}")

    def calendar_times(self, name: str, *, count: int = 5) -> list[shapes.ExcludedTime]:
        """Return the next times that a calendar excludes, within a year."""
        query = {"count": str(count)}
        return self._request("GET", f"/v1/calendars/{_escape(name)}/times", query=query)["times"]

    def preview_calendar(self, calendar: Mapping[str, Any], *, count: int = 5) -> list[shapes.ExcludedTime]:
        """Return the next times that a calendar would exclude. The calendar need not exist."""
        return self._request("POST", "/v1/calendar/preview", query={"count": str(count)}, body=calendar)["times"]

    def put_calendar(
        self, name: str, calendar: Mapping[str, Any], *, etag: str = "", create: bool = False
    ) -> shapes.Calendar:
        """Create or replace a calendar. The change applies to fires from now on. `etag` and `create` are as for
        `put_job`."""
        return self._request("PUT", f"/v1/calendars/{_escape(name)}", body=calendar, headers=_conditions(etag, create))

    def delete_calendar(self, name: str) -> shapes.Calendar:
        """Delete a calendar, and return it as it was. Raises `Conflict` while jobs name it."""
        return self._request("DELETE", f"/v1/calendars/{_escape(name)}")

    # secrets of jobs

    def secrets(self) -> list[shapes.Secret]:
        """Return the secrets that your roles cover, without their values."""
        return self._request("GET", "/v1/secrets")

    def put_secret(
        self, name: str, value: str | None = None, *, description: str | None = None, create: bool = False
    ) -> shapes.Secret:
        """Create or change a secret. What is None stays as it is. With `create`, raise `Conflict` if it exists."""
        body = {"value": value, "description": description}
        return self._request("PUT", f"/v1/secrets/{_escape(name)}", body=body, headers=_conditions("", create))

    def delete_secret(self, name: str) -> shapes.Secret:
        """Delete a secret, and return it as it was. Raises `Conflict` while jobs use it."""
        return self._request("DELETE", f"/v1/secrets/{_escape(name)}")

    # notifications

    def notifiers(self) -> list[shapes.Notifier]:
        """Return the installed plug-ins through which channels can send notifications."""
        return self._request("GET", "/v1/notifiers")

    def channels(self) -> list[shapes.Channel]:
        return self._request("GET", "/v1/channels")

    def channel(self, name: str) -> shapes.Channel:
        """Return a channel without its secrets."""
        return self.read_channel(name)[0]

    def read_channel(self, name: str) -> tuple[shapes.Channel, str]:
        """Return a channel and its entity tag, which `put_channel` accepts."""
        return self._read(f"/v1/channels/{_escape(name)}")

    def put_channel(
        self, name: str, channel: Mapping[str, Any], *, dry_run: bool = False, etag: str = "", create: bool = False
    ) -> shapes.ChangedChannel:
        """Create or replace a channel. Secrets that `channel` omits stay as they are. With `dry_run`, only check it and
        return what it would become. `etag` and `create` are as for `put_job`."""
        query = {"dry_run": "true"} if dry_run else None
        return self._request(
            "PUT", f"/v1/channels/{_escape(name)}", query=query, body=channel, headers=_conditions(etag, create)
        )

    def delete_channel(self, name: str) -> shapes.Channel:
        """Delete a channel, and return it as it was. Raises `Conflict` while jobs name it."""
        return self._request("DELETE", f"/v1/channels/{_escape(name)}")

    def test_channel(self, name: str) -> shapes.Channel:
        """Send a test message. Raises `Unavailable` with the reason if it can't be sent."""
        return self._request("POST", f"/v1/channels/{_escape(name)}/test")

    def notifications(self, query: Mapping[str, str] | None = None) -> list[shapes.Notification]:
        """Return notifications, newest first. `query` may have `job`, `channel`, `since`, `until` and `limit`."""
        return self._request("GET", "/v1/notifications", query=query)

    def silences(self, job: str = "") -> list[shapes.Silence]:
        """Return the silences that have not ended, oldest first. With `job`, return only those that match its name."""
        return self._request("GET", "/v1/silences", query={"job": job} if job else None)

    def create_silence(self, body: Mapping[str, Any], *, idempotency_key: str | None = None) -> shapes.Silence:
        """Hold back messages. `body` may have `jobs`, `nodes`, `channels`, `for` or `until`, `until_success`, `windows`
        and `reason`."""
        return self._post_once("/v1/silences", body, idempotency_key)

    def delete_silence(self, id: str) -> shapes.Silence:
        """End a silence, and return it as it was."""
        return self._request("DELETE", f"/v1/silences/{_escape(id)}")

    def acknowledge(self, job: str, body: Mapping[str, Any] | None = None) -> shapes.Silence:
        """Acknowledge a job's failure, which stops reminders. `body` may have `for`, `reason`, `name`, and `to` for the
        user to assign it to. Raises `Conflict` if the job is not failing."""
        return self._request("POST", f"{_job_path(job)}/acknowledgement", body=body or {})

    def unacknowledge(self, job: str) -> shapes.Silence:
        """Withdraw the acknowledgement of a job's failure. Raises `NotFound` if there is none."""
        return self._request("DELETE", f"{_job_path(job)}/acknowledgement")

    def activity(self, query: Mapping[str, str] | None = None, *, limit: int = 0) -> Iterator[shapes.Act]:
        """Yield the events of the audit log, newest first. `limit` is the most to yield (0: no limit).

        `query` may have `since`, `until`, `by`, `from`, `action`, `kind`, `name` and `allowed`. With `job_values`,
        events about jobs have their old and new values, too."""
        yield from self._paginate("/v1/activity", query, limit, 200 if query and "job_values" in query else 1000)

    def recipients(self, job: str) -> shapes.Recipients:
        """Return which channels are notified about a job, and of which events."""
        return self._request("GET", f"{_job_path(job)}/recipients")

    def preview_recipients(self, definition: Mapping[str, Any]) -> shapes.Recipients:
        """Return which channels would be notified about a job with this definition. The job need not exist."""
        return self._request("POST", "/v1/notifications/preview", body=definition)

    # roles and tokens

    def roles(self) -> list[shapes.Role]:
        """Return the roles, the built-in ones first."""
        return self._request("GET", "/v1/roles")

    def role(self, name: str) -> shapes.Role:
        return self.read_role(name)[0]

    def read_role(self, name: str) -> tuple[shapes.Role, str]:
        """Return a role and its entity tag, which `put_role` accepts."""
        return self._read(f"/v1/roles/{_escape(name)}")

    def put_role(self, name: str, role: Mapping[str, Any], *, etag: str = "", create: bool = False) -> shapes.Role:
        """Create or replace a role. The change applies at once to everybody who has it. `etag` and `create` are as for
        `put_job`."""
        return self._request("PUT", f"/v1/roles/{_escape(name)}", body=role, headers=_conditions(etag, create))

    def delete_role(self, name: str) -> shapes.Role:
        """Delete a role, and return it as it was. Raises `Conflict` while tokens have it."""
        return self._request("DELETE", f"/v1/roles/{_escape(name)}")

    def tokens(self) -> list[shapes.Token]:
        """Return the tokens that administrators have made, without their secret values."""
        return self._request("GET", "/v1/tokens")

    def create_token(
        self, name: str, roles: Sequence[str], *, expires_in: str = "", expires_at: str = ""
    ) -> shapes.Token:
        """Make a token with these roles. It expires after a duration such as `90d`, at a time (RFC 3339), or never.
        Only this response contains its secret value, as `token`."""
        expiry = {field: text for field, text in (("expires_in", expires_in), ("expires_at", expires_at)) if text}
        return self._request("POST", "/v1/tokens", body={"name": name, "roles": [*roles], **expiry})

    def revoke_token(self, name: str) -> shapes.Token:
        """Revoke a token, and return it as it was, with the `links` that have ended."""
        return self._request("DELETE", f"/v1/tokens/{_escape(name)}")

    def sessions(self) -> list[shapes.Session]:
        """Return the sessions of users who have signed in at the identity provider, the newest first."""
        return self._request("GET", "/v1/sessions")

    def end_session(self, session: str) -> shapes.Session:
        """End a session, and return it as it was."""
        return self._request("DELETE", f"/v1/sessions/{_escape(session)}")

    def end_person(self, name: str) -> shapes.Leaver:
        """End the sessions and signed links of a user, and revoke the token with the user's name."""
        return self._request("DELETE", f"/v1/people/{_escape(name)}")

    def whoami(self) -> shapes.Caller:
        """Return the identity that the server sees for this client, and its permissions."""
        return self._request("GET", "/v1/whoami")

    # executions

    def executions(
        self, job: str = "", query: Mapping[str, str] | None = None, *, limit: int = 0, page: int = 100
    ) -> Iterator[shapes.Execution]:
        """Yield the executions of one job, or of all jobs, newest first. `limit` is the most to yield (0: no limit).

        Fires that were skipped or missed, and runs that wait, are among them. They are fetched as you iterate, `page`
        at a time. Pages of more than 100 contain less of each output. The runs of a deleted job, such as a one-time job
        that has succeeded, are found for as long as they are kept."""
        if not job:
            yield from self._paginate("/v1/executions", query, limit, page)
            return
        found = False
        with_skipped = {"skipped": "true", **(query or {})}
        try:
            for execution in self._paginate(f"{_job_path(job)}/executions", with_skipped, limit, page):
                found = True
                yield execution
        except NotFound:  # Dkron's route only knows the jobs that exist.
            if found or not self._request("GET", "/v1/executions", query={"job": job, "limit": "1"}):
                raise
            yield from self._paginate("/v1/executions", {**(query or {}), "job": job}, limit, page)

    def _paginate(self, path: str, query: Mapping[str, str] | None, limit: int, page: int) -> Iterator[Any]:
        """Yield the items of a list that the server returns in pages."""
        cursor: str | None = ""
        remaining = limit
        while cursor is not None:
            page_query = {**(query or {}), "limit": str(min(remaining, page) if limit else page)}
            if cursor:
                page_query["cursor"] = cursor
            response, headers, _ = self._http.request("GET", path, query=page_query)
            items: list[Any] = response
            yield from items[:remaining] if limit else items
            remaining -= len(items)
            # When searching, a page may be empty although more pages follow.
            cursor = headers.get("X-Next-Cursor") if remaining > 0 or not limit else None

    def add_executions(self, job: str, executions: Sequence[Mapping[str, Any]], *, count: bool = False) -> int:
        """Add finished executions from another system to a job's history. Return how many were stored.

        With `count`, the job's counters and statistics include each of them once. Then add them in the order that they
        ended."""
        query = {"count": "true"} if count else {}
        return int(self._request("POST", f"{_job_path(job)}/executions", query=query, body=executions)["stored"])

    def execution(self, job: str, execution: str, *, output: bool = True) -> shapes.Execution:
        """Return an execution, by its id or its external id. `job` may be empty if no other job has an execution with
        this id."""
        path = _execution_path(job, execution) if job else f"/v1/executions/{_escape(execution)}"
        return self._request("GET", path, query={} if output else {"output_size_limit": "0"})

    def output(self, job: str, execution: str, offset: int = 0) -> Iterator[Chunk]:
        """Yield an execution's stored output from byte `offset`, or from the first byte after it that is still kept."""
        position = offset
        size = offset + 1
        while position < size:  # a response ends at a gap in the stored output
            query = {"offset": str(position)}
            with self._http.stream(f"{_execution_path(job, execution)}/output", query, "*/*") as stream:
                position = int(stream.headers.get("X-Output-Start", position))
                size = int(stream.headers.get("X-Output-Size", 0))
                for data in stream.chunks():
                    yield Chunk(position, data)
                    position += len(data)

    def files(self, job: str, execution: str, *, parents: bool = False) -> list[shapes.RunFile]:
        """Return the files that an execution has left, or those that its `parents` have left for it."""
        query = {"parents": "true"} if parents else None
        return self._request("GET", f"{_execution_path(job, execution)}/files", query=query)

    def file(self, job: str, execution: str, name: str) -> Iterator[bytes]:
        """Yield the content of a file that an execution has left. Raises `Unreachable` if it does not arrive whole."""
        with self._http.stream(f"{_execution_path(job, execution)}/file", {"name": name}, "*/*") as stream:
            yield from stream.chunks()

    def follow(self, job: str, execution: str, offset: int = 0) -> Iterator[Piece]:
        """Yield an execution's output from byte `offset` as it is written, until the execution ends."""
        query = {"follow": "true", "offset": str(offset)}
        with self._http.stream(f"{_execution_path(job, execution)}/output", query, "text/event-stream") as stream:
            for event, data, id in stream.events():
                if event == "end":
                    return
                if event == "output":
                    piece = json.loads(data)
                    yield Piece(piece["offset"], int(id), piece["data"])
        raise Unreachable(f"{self.url} closed the connection before the execution had ended")

    def kill(self, job: str, execution: str) -> shapes.Execution:
        """End an execution: send TERM to all its processes, and KILL after its grace period."""
        return self._request("POST", f"{_execution_path(job, execution)}/kill")

    def stats(self, days: int = 30) -> list[shapes.Day]:
        """Return the number of successes and failures on each of the last days (UTC), oldest first."""
        return self._request("GET", "/v1/stats", query={"days": str(days)})["stats"]

    def job_stats(self, job: str = "", query: Mapping[str, str] | None = None) -> list[dict[str, Any]]:
        """Return the success rate and the durations of one job, or of each. `query` takes `since`, `until`, `limit`."""
        return self._request("GET", "/v1/stats/jobs", query={**(query or {}), **({"job": job} if job else {})})

    def overview(self) -> dict[str, Any]:
        """Return the cluster's health, running executions, the last day's problems, and upcoming fires."""
        return self._request("GET", "/v1/overview")

    def period(self, since: str = "", until: str = "") -> dict[str, Any]:
        """Return what happened between two times, by default in the last day, and which jobs are still broken."""
        query = {"since": since, "until": until}
        return self._request("GET", "/v1/period", query={name: time for name, time in query.items() if time})

    def busy(self) -> list[shapes.Execution]:
        """Return the running executions on all nodes."""
        return self._request("GET", "/v1/busy")

    # cluster

    def members(self) -> list[shapes.Member]:
        return self._request("GET", "/v1/members")

    def leader(self) -> shapes.Member:
        """Return the leader. Raises `Unavailable` if there is none."""
        return self._request("GET", "/v1/leader")

    def health(self) -> tuple[bool, dict[str, Any]]:
        """Return whether this server is healthy, and details: the leader, the state of its store, and any problems."""
        response, _, status = self._http.request("GET", "/health", fine=503)
        return status == 200, response

    def index(self) -> dict[str, dict[str, str]]:
        """Return a summary of this server: `agent` (with its name), `serf` and `tags`."""
        return self._request("GET", "/v1")

    def leave(self, node: str = "") -> None:
        """Make a node leave the cluster and stop; by default this server, if the client has only one."""
        if not node and len(self._http.servers) > 1:
            raise ValueError("several servers are given: name the one that should leave")
        self._request("POST", f"/v1/nodes/{_escape(node)}/leave" if node else "/v1/leave")

    def drill(self, fault: str, *, duration: str | None = None, node: str = "", dry_run: bool = False) -> shapes.Drill:
        """Test failover: in about 3 s, `kill` the leader's agent, or `freeze` it for a `duration`. With `node`, do so
        only if that server leads. `dry_run` only returns the plan. Raises `Conflict` if the cluster isn't ready."""
        body = {"fault": fault, "duration": duration, "node": node, "dry_run": dry_run}
        return self._request("POST", "/v1/drill", body=body)

    def drill_result(self) -> shapes.DrillResult | None:
        """Return the drill's result, or None while it runs. Afterwards, delete the job named in the drill's `probe`."""
        return self._request("GET", "/v1/drill")

    def node_impact(self, node: str, *, limit: int = 100) -> shapes.NodeImpact:
        """Return the jobs that have no node, or fewer, while this one is out of service."""
        return self._request("GET", f"/v1/nodes/{_escape(node)}/impact", query={"limit": str(limit)})

    def drain(self, node: str) -> shapes.Member:
        """Drain a node, so that it gets no new runs."""
        return self._request("POST", f"/v1/nodes/{_escape(node)}/drain")

    def undrain(self, node: str) -> shapes.Member:
        """Stop draining a node, so that it gets runs again."""
        return self._request("POST", f"/v1/nodes/{_escape(node)}/undrain")

    def peers(self) -> list[shapes.Peer]:
        """Return the servers that take part in the election, as this server sees them."""
        return self._request("GET", "/v1/raft/peers")

    def store(self) -> shapes.ClusterStore:
        """Return the kind of store, and the servers that keep an embedded one."""
        return self._request("GET", "/v1/store")

    def remove_node(self, node: str) -> None:
        """Remove a node that is gone for good. A server loses its membership of an embedded store."""
        self._request("DELETE", f"/v1/nodes/{_escape(node)}")

    def revoke_node(self, node: str) -> shapes.RevokedNode:
        """End the access of an agent that dials out, and return which secrets it was sent."""
        return self._request("POST", f"/v1/nodes/{_escape(node)}/revoke")

    def join_command(self, *, agent: bool = False) -> shapes.JoinCommand:
        """Return how to start another server, or an `agent` that only runs jobs. It includes the cluster's key."""
        return self._request("GET", "/v1/join-command", query={"agent": "true"} if agent else {})

    def create_join_command(
        self,
        *,
        agent: bool = False,
        service: bool | None = None,
        ttl: str = "",
        gossip: bool = False,
        node: str = "",
        tags: Mapping[str, str] | None = None,
        url: str = "",
        own: bool = False,
    ) -> shapes.JoinCommand:
        """Return how to start another node, or to install it as a `service`, with a join token that works for `ttl`,
        such as `1h`. Without `gossip`, an `agent` only dials out, to `url`, and gets the name `node` and the `tags`.
        With `own`, a standby gives up the agents of the other cluster."""
        optional = {"ttl": ttl, "gossip": gossip, "node": node, "tags": dict(tags or {}), "url": url, "own": own}
        body = {"agent": agent, "service": service, **{name: value for name, value in optional.items() if value}}
        return self._request("POST", "/v1/join-command", body=body)

    def untagged(self) -> shapes.Untagged:
        """Return the jobs that need a choice when a cluster of one node grows, because they have no tags."""
        return self._request("GET", "/v1/untagged")

    def choose_for_untagged(self, run_on: str, jobs: Sequence[str] = ()) -> shapes.UntaggedChoice:
        """Let untagged jobs run on `one` server each, `stay` on the first node, or use `all` nodes. Except with `all`,
        `jobs` names which to change. Repeat the call while the result has `more`."""
        return self._request("POST", "/v1/untagged", body={"run_on": run_on, "jobs": list(jobs)})

    def keys(self) -> shapes.KeyReport:
        """Return the gossip keys of all nodes. Needs a token with the scope `write`."""
        return self._request("GET", "/v1/keyring")

    def change_keys(self, operation: str, key: str) -> shapes.KeyReport:
        """Change the gossip keys of all nodes. `operation` is `install`, `use` or `remove`, and `key` is in base64."""
        return self._request("POST", f"/v1/keyring/{operation}", body={"key": key})

    def settings(self) -> shapes.ClusterSettings:
        """Return the settings of the whole cluster."""
        return self._request("GET", "/v1/settings")

    def put_settings(self, env: Mapping[str, str], *, timezone: str = "") -> shapes.ClusterSettings:
        """Replace the environment of all runs. `timezone`, if given, becomes the default time zone of jobs."""
        body = {"env": dict(env)} | ({"timezone": timezone} if timezone else {})
        return self._request("PUT", "/v1/settings", body=body)

    def retention(self) -> shapes.Retention:
        """Return how much the history keeps."""
        return self._request("GET", "/v1/retention")

    def paused(self) -> shapes.Pause:
        return self._request("GET", "/v1/pause")

    def pause(self, reason: str = "") -> shapes.Pause:
        """Pause all scheduling in the cluster. Runs in flight continue."""
        return self._request("POST", "/v1/pause", body={"reason": reason})

    def unpause(self) -> shapes.Pause:
        return self._request("POST", "/v1/unpause")

    def standby(self) -> shapes.Standby:
        """Return whether this cluster schedules or stands by for another one."""
        return self._request("GET", "/v1/standby")

    def promote(self, *, force: bool = False) -> shapes.Standby:
        """Make this standby cluster the active one. With `force`, do so even if the other cluster can't be stopped."""
        return self._request("POST", "/v1/standby/promote", query={"force": "true"} if force else None)

    def follow_other(self) -> shapes.Standby:
        """Make this cluster stand by, and replace its jobs with those of the other one."""
        return self._request("POST", "/v1/standby/follow")

    def _post_once(self, path: str, body: Mapping[str, Any] | None, key: str | None) -> Any:
        return self._send_once("POST", path, key, {}, body=body)

    def _send_once(self, method: str, path: str, key: str | None, headers: Mapping[str, str], **options: Any) -> Any:
        """Send a request with an Idempotency-Key, by default a new one. Repeat it if its outcome is unknown."""
        headers = {**headers, "Idempotency-Key": os.urandom(16).hex() if key is None else key}
        for pause in _RETRY_DELAYS_SECONDS:
            try:
                return self._request(method, path, headers=headers, **options)
            except Unreachable, Unavailable:
                if not self._is_answering():
                    raise
            self._http.sleep(pause)
        return self._request(method, path, headers=headers, **options)

    def _is_answering(self) -> bool:
        """Return whether a server answers. Otherwise a repetition would only delay the error."""
        try:
            self._request("GET", "/v1")
        except ClientError:
            return False
        return True

    def _read(self, path: str) -> tuple[Any, str]:
        """Return an object and its entity tag."""
        found, headers, _ = self._http.request("GET", path)
        return found, headers.get("ETag", "")

    def _request(self, method: str, path: str, **options: Any) -> Any:
        """Send a request and return the JSON of the response. `options` are those of the transport's `request`."""
        return self._http.request(method, path, **options)[0]


def _conditions(etag: str, create: bool) -> dict[str, str]:
    return ({"If-Match": etag} if etag else {}) | ({"If-None-Match": "*"} if create else {})


def _escape(segment: str) -> str:
    if not segment:  # The path would lead to another route, such as the list of all jobs.
        raise NotFound(404, "Not Found", "a name or id is empty: check whether a variable is unset")
    return quote(segment, safe="")


def _job_path(name: str) -> str:
    return f"/v1/jobs/{_escape(name)}"


def _record_path(job: str, record: str) -> str:
    return f"{_job_path(job)}/records/{_escape(record)}"


def _execution_path(job: str, execution: str) -> str:
    return f"{_job_path(job)}/executions/{_escape(execution)}"
