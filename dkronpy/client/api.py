"""The client, with a method for each route."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING, Any, Final, Self
from urllib.parse import quote

from dkronpy.client.encoding import encoded
from dkronpy.client.transport import Transport, Waiting
from dkronpy.client.values import Chunk, ClientError, Piece, Unavailable, Unreachable, certificates

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from dkronpy.client.shapes import (
        Act,
        Applied,
        Backfill,
        BackfillAnswer,
        Calendar,
        Caller,
        ChangedChannel,
        Channel,
        ClusterSettings,
        ClusterStore,
        ComingOverlaps,
        Comparison,
        ComparisonDetails,
        ConcurrencyGroup,
        CrontabPreview,
        Day,
        Drill,
        DrillResult,
        ExcludedTime,
        Execution,
        Executor,
        Explanation,
        Fire,
        Folder,
        GraphJob,
        Job,
        JoinCommand,
        KeyReport,
        Leaver,
        Link,
        Member,
        Move,
        NodeImpact,
        Notification,
        Notifier,
        Pause,
        Peer,
        Recipients,
        Retention,
        Role,
        RunResult,
        SavedView,
        Secret,
        Session,
        Silence,
        Standby,
        TimelinePage,
        TimelinePreview,
        Token,
        Trigger,
        Untagged,
        UntaggedChoice,
        WhatIf,
    )

DEFAULT_URL: Final = "http://127.0.0.1:8080"
_REPEAT_AFTER: Final = (0.1, 1.0, 2.0)
"""Seconds before each repetition of a request with an Idempotency-Key."""
_BEFORE_KEYS: Final = frozenset({"0.1.0", "0.2.0"})
"""The releases that ignore such a key."""


class Client:
    """A client for the API of one server.

    `url` is the server's base URL. It may use `https`, and may have a path before `/v1`. `token` is sent as a bearer
    token. `timeout` (s) limits connecting and each wait for data.

    For `https`, `ca_file` names the authorities to trust instead of the system's, and `cert_file` and `key_file` the
    client's certificate, all in PEM. None means what $DKRON_API_CA_FILE, $DKRON_API_CERT_FILE and $DKRON_API_KEY_FILE
    name; an empty text means none.

    All methods may raise `Unreachable`, `Refused` or a subclass of them."""

    def __init__(
        self,
        url: str = DEFAULT_URL,
        *,
        token: str = "",
        timeout: float = 30.0,
        ca_file: str | None = None,
        cert_file: str | None = None,
        key_file: str | None = None,
    ) -> None:
        """Does not connect yet. Raises ValueError if the URL or the token is invalid."""
        self._http = Transport(url, token, timeout, certificates(ca_file, cert_file, key_file))

    @property
    def url(self) -> str:
        """The server's base URL, without a trailing slash."""
        return self._http.url

    @property
    def stale_since(self) -> str | None:
        """None if the last response was up to date. If the server could not read its store, the time of the response's
        data (RFC 3339)."""
        return self._http.stale_since

    def close(self) -> None:
        """Close the connection. The next request opens it again."""
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # jobs

    def jobs(self, query: Mapping[str, str] | None = None) -> list[Job]:
        """Return all jobs. `query` filters and sorts them: `search`, `status`, `disabled`, `tags[k]`, `_sort`, …"""
        return self._ask("GET", "/v1/jobs", query=query)

    def search(self, words: str, limit: int = 10) -> list[Job]:
        """Return the jobs that have all these words, the best first."""
        return self._ask("GET", "/v1/search", query={"search": words, "limit": str(limit)})

    def folders(self, by: str, query: Mapping[str, str] | None = None) -> list[Folder]:
        """Return the folders into which jobs can be sorted `by` their `name`, `owner`, `tag`, `group`, `calendar` or
        `metadata[KEY]`. `query` filters the jobs as in `jobs`."""
        return self._ask("GET", "/v1/folders", query={**(query or {}), "by": by})[by]

    def zones(self) -> dict[str, str]:
        """Return the time zones of the jobs that have one of their own."""
        return self._ask("GET", "/v1/zones")

    def job(self, name: str) -> Job:
        return self.read_job(name)[0]

    def read_job(self, name: str) -> tuple[Job, str]:
        """Return a job and its entity tag, which `put_job` accepts."""
        job, headers, _ = self._http.request("GET", _job(name))
        return job, headers.get("ETag", "")

    def put_job(self, job: Mapping[str, Any], *, etag: str = "", create: bool = False) -> Job:
        """Create or replace a job. With `etag`, raise `Conflict` if the job has changed since it was read; with
        `create`, if it already exists."""
        headers = {**({"If-Match": etag} if etag else {}), **({"If-None-Match": "*"} if create else {})}
        return self._ask("PUT", _job(str(job["name"])), body=job, headers=headers)

    def delete_job(self, name: str) -> Job:
        return self._ask("DELETE", _job(name))

    def changes(self, name: str) -> list[dict[str, Any]]:
        """Return the changes of a job's definition, newest first: `at`, `by`, `action`, `changes` and the `job`."""
        return self._ask("GET", f"{_job(name)}/changes")

    def take_job(self, name: str) -> Job:
        """Take over a job that a directory on the servers defines, so that the API can change it."""
        return self._ask("PATCH", _job(name), query={"take": "true"}, body={})

    def toggle_job(self, name: str, *, idempotency_key: str | None = None) -> Job:
        """Disable an enabled job, or enable a disabled one."""
        return self._post_once(f"{_job(name)}/toggle", None, idempotency_key)

    def set_shadow(self, name: str, shadow: bool) -> Job:
        """Make a job a shadow, or let it run. Its old scheduler, if it has one, is not told."""
        return self._ask("PATCH", _job(name), body={"shadow": shadow})

    def run_job(
        self,
        name: str,
        env: Mapping[str, str] | None = None,
        *,
        parameters: Mapping[str, object] | None = None,
        at: str | None = None,
        type: str | None = None,
        description: str | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Run a job now, or `at` a time (RFC 3339), optionally with environment variables and parameters. Return the
        run's group at once, before the run has started; `wait` waits for its end.

        Calls with the same `idempotency_key` start only one run, and return the same group."""
        given = {
            "env": dict(env) if env else None,
            "parameters": dict(parameters) if parameters else None,
            "at": at,
            "type": type,
            "description": description,
        }
        body = {name: value for name, value in given.items() if value is not None}
        answer = self._post_once(f"{_job(name)}/run", body or None, idempotency_key)
        return int(answer["run"]["group"])

    def wait(self, job: str, run: int | str, *, timeout: float | None = None) -> RunResult:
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

    def run_result(self, job: str, run: int | str, *, output: bool = True) -> RunResult:
        """Return how far a run has come, and its executions, with or without their output. Every run is found from the
        moment it is triggered."""
        query = None if output else {"output_size_limit": "0"}
        return self._ask("GET", f"{_job(job)}/runs/{quote(str(run), safe='')}", query=query)

    def ask_backfill(
        self, name: str, wanted: Mapping[str, Any], *, idempotency_key: str | None = None
    ) -> BackfillAnswer:
        """Start a backfill with the fields `from`, `to`, `policy` and `parallel`. With `dry_run`, only return the fires
        that it would run."""
        return self._post_once(f"{_job(name)}/backfill", wanted, idempotency_key)

    def comparisons(self, *, agreed_for: str = "") -> list[Comparison]:
        """Return how jobs compare with their old schedulers, the worst first. A job is green once they have agreed for
        a duration such as `7d`, which is the default."""
        return self._ask("GET", "/v1/comparisons", query={"agreed_for": agreed_for})

    def comparison(self, name: str, *, agreed_for: str = "") -> ComparisonDetails:
        """Return one job's comparison, with each machine and the newest differences."""
        return self._ask("GET", f"{_job(name)}/comparison", query={"agreed_for": agreed_for})

    def add_observations(self, observations: Sequence[Mapping[str, Any]]) -> None:
        """Have the cluster compare jobs with runs from a copy of their old schedulers' records."""
        self._ask("POST", "/v1/comparisons", body={"observations": observations})

    def backfills(self) -> list[Backfill]:
        """Return the newest backfill of each job that has had one, the latest first."""
        return self._ask("GET", "/v1/backfills")

    def cancel_backfill(self, name: str) -> Backfill:
        """Start no more fires of a job's backfill. Runs in flight continue."""
        return self._ask("DELETE", f"{_job(name)}/backfill")

    def refresh_comparisons(self) -> str:
        """Have the cluster ask the old schedulers now, and wait for that, at most 15 s. Return why the comparisons may
        not be current; "" if they are."""
        return self._ask("POST", "/v1/comparisons/refresh")["lacking"]

    def set_counterpart(self, name: str, counterpart: Mapping[str, Any]) -> None:
        """Say where a job's old scheduler has it. The cluster then compares the two."""
        self._ask("PUT", f"{_job(name)}/counterpart", body=dict(counterpart))

    def forget_counterpart(self, name: str) -> None:
        """Stop comparing a job with its old scheduler."""
        self._ask("DELETE", f"{_job(name)}/counterpart")

    def moves(self) -> list[Move]:
        """Return the jobs that have an old scheduler, and who runs them."""
        return self._ask("GET", "/v1/moves")

    def take_over(self, name: str, *, by_hand: bool = False) -> Move:
        """Have a shadow stopped at its old scheduler and run here. Returns at once; `moves` shows the progress. With
        `by_hand`, its fires only wait until `finish_switch`."""
        return self._ask("POST", f"{_job(name)}/take", body={"by_hand": by_hand})

    def give_back(self, name: str, *, by_hand: bool = False) -> Move:
        """Have a job returned to its old scheduler, as `take_over` takes it."""
        return self._ask("POST", f"{_job(name)}/give-back", body={"by_hand": by_hand})

    def finish_switch(self, name: str, *, at: str | None = None) -> Move:
        """End a switch by hand. `at` is when the job was stopped or started there; the default is now."""
        return self._ask("POST", f"{_job(name)}/switch", body={"at": at})

    def cancel_switch(self, name: str) -> Move:
        """Call off a switch that has not begun, or one by hand."""
        return self._ask("DELETE", f"{_job(name)}/switch")

    def graph(self, name: str | None = None) -> list[GraphJob]:
        """Return the jobs that have parents or dependents. With a name, return only that job and those connected with
        it."""
        path = f"{_job(name)}/graph" if name else "/v1/graph"
        return self._ask("GET", path)["jobs"]

    def triggers(self, job: str = "") -> list[Trigger]:
        """Return the triggers of one job, or of all jobs, whose runs have not started. The earliest is first."""
        return self._ask("GET", f"{_job(job)}/triggers" if job else "/v1/triggers")

    def cancel_trigger(self, job: str, group: int | str) -> Trigger:
        """Cancel a trigger whose run has not started, and return it."""
        return self._ask("DELETE", f"{_job(job)}/triggers/{quote(str(group), safe='')}")

    def create_link(self, job: str, body: Mapping[str, Any], *, idempotency_key: str | None = None) -> Link:
        """Create a signed link. `body` has the fields of the route. Only this response contains the link's `path`."""
        return self._post_once(f"{_job(job)}/links", body, idempotency_key)

    def links(self, job: str = "") -> list[Link]:
        """Return the signed links of one job, or of all jobs, without their paths."""
        return self._ask("GET", f"{_job(job)}/links" if job else "/v1/links")

    def revoke_link(self, job: str, link: str) -> Link:
        """Revoke a link, and return it as it was."""
        return self._ask("DELETE", f"{_job(job)}/links/{quote(link, safe='')}")

    def take_link(self, job: str, link: str) -> Link:
        """Take a link over, so that it no longer ends with its owner but with the caller. Its URL stays the same."""
        return self._ask("PUT", f"{_job(job)}/links/{quote(link, safe='')}/owner")

    def restore(self, jobs: Sequence[Mapping[str, Any]]) -> None:
        """Store jobs with their counters, in any order. If one is invalid, none is stored."""
        self._ask("POST", "/v1/restore", query={"atomic": "true"}, body=jobs)

    def apply(
        self,
        jobs: Sequence[Mapping[str, Any]],
        *,
        dry_run: bool = False,
        calendars: Mapping[str, Mapping[str, Any]] | None = None,
        channels: Sequence[str] = (),
        secrets: Sequence[str] = (),
    ) -> list[Applied]:
        """Create or change the jobs that differ, parents before their dependents. If one is invalid, none is written.

        With `dry_run`, only return what would change. The jobs may then name `calendars`, `channels` and `secrets` that
        you will create before you apply them."""
        body: dict[str, Any] = {"jobs": jobs, "dry_run": dry_run}
        if calendars:
            body["calendars"] = calendars
        if channels:
            body["channels"] = channels
        if secrets:
            body["secrets"] = secrets
        return self._ask("POST", "/v1/apply", body=encoded(body), headers={"Content-Type": "application/json"})

    def what_if(self, question: Mapping[str, Any]) -> WhatIf:
        """Return what a change would do to the runs of a period, and write nothing. The `question` may have `jobs`,
        `calendars`, `deleted_jobs`, `deleted_calendars`, `timezone`, `away`, `from`, `to` and `busiest`."""
        return self._ask("POST", "/v1/whatif", body=encoded(question), headers={"Content-Type": "application/json"})

    def timeline(self, query: Mapping[str, str] | None = None) -> TimelinePage:
        """Return past runs and fires to come as bars. The `query` may have `by` (job, node or group), `from`, `to`,
        `cells`, `search`, `job`, `node`, `group`, `offset` and `limit`."""
        return self._ask("GET", "/v1/timeline", query=query)

    def coming_overlaps(self, query: Mapping[str, str] | None = None) -> ComingOverlaps:
        """Return where jobs will overlap if they take their usual time. The `query` may have `from`, `to`, `search`,
        `job`, `node` and `group`."""
        return self._ask("GET", "/v1/timeline/overlaps", query=query)

    def preview_timeline(self, job: str, fire: str, to: str) -> TimelinePreview:
        """Return the job's schedule and overlaps if one of its fires moved `to` another time (both in RFC 3339), and
        write nothing."""
        return self._ask("POST", "/v1/timeline/preview", body={"job": job, "fire": fire, "to": to})

    def next_fires(self, name: str, count: int) -> list[Fire]:
        return self._ask("GET", f"{_job(name)}/next", query={"count": str(count)})["fires"]

    def preview(self, definition: Mapping[str, Any], *, count: int = 5) -> list[Fire]:
        """Return the next fires for the scheduling fields of a job, which need not exist."""
        body = {**definition, "count": count}
        return self._ask("POST", "/v1/schedule/preview", body=body)["fires"]

    def preview_crontab(self, text: str, options: Mapping[str, Any] | None = None) -> CrontabPreview:
        """Return the jobs that the lines of a crontab would become, and write nothing. The `options` may have `system`,
        `cron`, `user`, `timezone`, `tags`, `owner`, `prefix` and `names`."""
        return self._ask("POST", "/v1/crontab/preview", body={**(options or {}), "text": text})

    def explain(self, name: str, at: str | None = None, *, minute: bool = False, around: int = 0) -> Explanation:
        """Explain why a job ran, did not run, ran late or will run `at` a time (RFC 3339; default: its next fire).

        If nothing happened in that second, `minute` looks in the whole minute. `around` is the number of fires and runs
        that are described before and after that time."""
        query = {"minute": str(minute).lower(), "around": str(around)}
        return self._ask("GET", f"{_job(name)}/explain", query={**query, "at": at} if at else query)

    def executors(self) -> list[Executor]:
        """Return what jobs can run, and the nodes that can run it."""
        return self._ask("GET", "/v1/executors")

    def executor(self, name: str) -> Executor:
        return self._ask("GET", f"/v1/executors/{quote(name, safe='')}")

    # jobs that run elsewhere

    def put_record(self, job: str, record: str, fields: Mapping[str, Any]) -> None:
        """Report a run of a job with the executor `external`. `record` is the id that the sender gave it. Later reports
        of the same run add what they know."""
        self._ask("PUT", _record(job, record), body=fields)

    def put_record_output(self, job: str, record: str, offset: int, data: bytes) -> None:
        """Add to the output of a run that runs elsewhere, from byte `offset` on."""
        self._ask("PUT", f"{_record(job, record)}/output", query={"offset": str(offset)}, body=data)

    def ping_url(self, job: str, *, renew: bool = False) -> dict[str, str]:
        """Return the `path` of the URL at which a job that runs elsewhere reports its runs without a token, and the
        whole `url` if the server knows it. `renew` replaces it by a new one."""
        return self._ask("POST" if renew else "GET", f"{_job(job)}/ping")

    # concurrency groups

    def groups(self) -> list[ConcurrencyGroup]:
        """Return all concurrency groups that are defined or that jobs name."""
        return self._ask("GET", "/v1/groups")

    def group(self, name: str) -> ConcurrencyGroup:
        return self._ask("GET", f"/v1/groups/{quote(name, safe='')}")

    def define_group(self, name: str, places: int, description: str = "", *, take: bool = False) -> ConcurrencyGroup:
        """Create or change a concurrency group. `take` takes over a group that a directory on the servers defines."""
        body = {"max": places, "description": description}
        query = {"take": "true"} if take else None
        return self._ask("PUT", f"/v1/groups/{quote(name, safe='')}", query=query, body=body)

    def undefine_group(self, name: str, *, take: bool = False) -> ConcurrencyGroup:
        """Delete a group's definition, and return the group as it was. `take` allows this even if a directory on the
        servers defines it."""
        query = {"take": "true"} if take else None
        return self._ask("DELETE", f"/v1/groups/{quote(name, safe='')}", query=query)

    # saved views of the dashboard

    def views(self) -> list[SavedView]:
        return self._ask("GET", "/v1/views")

    def put_view(self, name: str, address: str) -> SavedView:
        """Save an address of the dashboard, such as `#/jobs?status=outage`, for everybody."""
        return self._ask("PUT", f"/v1/views/{quote(name, safe='')}", body={"address": address})

    def delete_view(self, name: str) -> SavedView:
        return self._ask("DELETE", f"/v1/views/{quote(name, safe='')}")

    # calendars

    def calendars(self) -> list[Calendar]:
        return self._ask("GET", "/v1/calendars")

    def calendar(self, name: str) -> Calendar:
        return self._ask("GET", f"/v1/calendars/{quote(name, safe='')}")

    def calendar_times(self, name: str, *, count: int = 5) -> list[ExcludedTime]:
        """Return the next times that a calendar excludes, within a year."""
        query = {"count": str(count)}
        return self._ask("GET", f"/v1/calendars/{quote(name, safe='')}/times", query=query)["times"]

    def preview_calendar(self, calendar: Mapping[str, Any], *, count: int = 5) -> list[ExcludedTime]:
        """Return the next times that a calendar would exclude, which need not exist."""
        return self._ask("POST", "/v1/calendar/preview", query={"count": str(count)}, body=calendar)["times"]

    def put_calendar(self, name: str, calendar: Mapping[str, Any]) -> Calendar:
        """Create or replace a calendar. The change applies to fires from now on."""
        return self._ask("PUT", f"/v1/calendars/{quote(name, safe='')}", body=calendar)

    def delete_calendar(self, name: str) -> Calendar:
        """Delete a calendar, and return it as it was. Raises `Conflict` while jobs name it."""
        return self._ask("DELETE", f"/v1/calendars/{quote(name, safe='')}")

    # secrets of jobs

    def secrets(self) -> list[Secret]:
        """Return the secrets that your roles cover, without their values."""
        return self._ask("GET", "/v1/secrets")

    def put_secret(
        self, name: str, value: str | None = None, *, description: str | None = None, create: bool = False
    ) -> Secret:
        """Create or change a secret. What is None stays as it is. With `create`, raise `Conflict` if it exists."""
        headers = {"If-None-Match": "*"} if create else {}
        body = {"value": value, "description": description}
        return self._ask("PUT", f"/v1/secrets/{quote(name, safe='')}", body=body, headers=headers)

    def delete_secret(self, name: str) -> Secret:
        """Delete a secret, and return it as it was. Raises `Conflict` while jobs use it."""
        return self._ask("DELETE", f"/v1/secrets/{quote(name, safe='')}")

    # notifications

    def notifiers(self) -> list[Notifier]:
        """Return the notifiers of packages that channels can use."""
        return self._ask("GET", "/v1/notifiers")

    def channels(self) -> list[Channel]:
        return self._ask("GET", "/v1/channels")

    def channel(self, name: str) -> Channel:
        """Return a channel without its secrets."""
        return self._ask("GET", f"/v1/channels/{quote(name, safe='')}")

    def put_channel(self, name: str, channel: Mapping[str, Any], *, dry_run: bool = False) -> ChangedChannel:
        """Create or replace a channel. Secrets that `channel` omits stay as they are. With `dry_run`, only check it and
        return what it would become."""
        query = {"dry_run": "true"} if dry_run else None
        return self._ask("PUT", f"/v1/channels/{quote(name, safe='')}", query=query, body=channel)

    def delete_channel(self, name: str) -> Channel:
        """Delete a channel, and return it as it was. Raises `Conflict` while jobs name it."""
        return self._ask("DELETE", f"/v1/channels/{quote(name, safe='')}")

    def test_channel(self, name: str) -> Channel:
        """Send a test message. Raises `Unavailable` with the reason if it can't be sent."""
        return self._ask("POST", f"/v1/channels/{quote(name, safe='')}/test")

    def notifications(self, query: Mapping[str, str] | None = None) -> list[Notification]:
        """Return the latest notifications, newest first. `query` may have `job`, `channel`, `since`, `until` and
        `limit`."""
        return self._ask("GET", "/v1/notifications", query=query)

    def silences(self, job: str = "") -> list[Silence]:
        """Return the silences that are not over, oldest first. With `job`, only those that name it, also by a
        pattern."""
        return self._ask("GET", "/v1/silences", query={"job": job} if job else None)

    def create_silence(self, body: Mapping[str, Any], *, idempotency_key: str | None = None) -> Silence:
        """Hold back messages. `body` may have `jobs`, `nodes`, `channels`, `for` or `until`, `until_success`, `windows`
        and `reason`."""
        return self._post_once("/v1/silences", body, idempotency_key)

    def delete_silence(self, id: str) -> Silence:
        """End a silence, and return it as it was."""
        return self._ask("DELETE", f"/v1/silences/{quote(id, safe='')}")

    def acknowledge(self, job: str, body: Mapping[str, Any] | None = None) -> Silence:
        """Take a job's failure. `body` may have `for`, `reason`, `name`, and `to` for the colleague who gets it.
        Raises `Conflict` if the job is not broken."""
        return self._ask("POST", f"{_job(job)}/acknowledgement", body=body or {})

    def unacknowledge(self, job: str) -> Silence:
        """Give a job's failure back to everybody. Raises `NotFound` if nobody has taken it."""
        return self._ask("DELETE", f"{_job(job)}/acknowledgement")

    def activity(self, query: Mapping[str, str] | None = None, *, limit: int = 0) -> Iterator[Act]:
        """Yield who did or tried what, newest first. `limit` is the most to yield (0: no limit).

        `query` may have `since`, `until`, `by`, `from`, `action`, `kind`, `name` and `allowed`. With `job_values`,
        acts on jobs have their old and new values, too."""
        yield from self._pages("/v1/activity", query, limit, 200 if query and "job_values" in query else 1000)

    def recipients(self, job: str) -> Recipients:
        """Say who is told about a job, and of what."""
        return self._ask("GET", f"{_job(job)}/recipients")

    def preview_recipients(self, definition: Mapping[str, Any]) -> Recipients:
        """Say who would be told about a job with this definition, which need not exist."""
        return self._ask("POST", "/v1/notifications/preview", body=definition)

    # roles and tokens

    def roles(self) -> list[Role]:
        """Return the roles, the built-in ones first."""
        return self._ask("GET", "/v1/roles")

    def role(self, name: str) -> Role:
        return self._ask("GET", f"/v1/roles/{quote(name, safe='')}")

    def put_role(self, name: str, role: Mapping[str, Any]) -> Role:
        """Create or replace a role. It counts at once for everybody who has it."""
        return self._ask("PUT", f"/v1/roles/{quote(name, safe='')}", body=role)

    def delete_role(self, name: str) -> Role:
        """Delete a role, and return it as it was. Raises `Conflict` while tokens have it."""
        return self._ask("DELETE", f"/v1/roles/{quote(name, safe='')}")

    def tokens(self) -> list[Token]:
        """Return the tokens that administrators have made, without their texts."""
        return self._ask("GET", "/v1/tokens")

    def create_token(self, name: str, roles: Sequence[str], *, expires_in: str = "", expires_at: str = "") -> Token:
        """Make a token with these roles. It expires after a duration such as `90d`, at a time (RFC 3339), or never.
        Only this answer contains its text, as `token`."""
        expiry = {field: text for field, text in (("expires_in", expires_in), ("expires_at", expires_at)) if text}
        return self._ask("POST", "/v1/tokens", body={"name": name, "roles": [*roles], **expiry})

    def revoke_token(self, name: str) -> Token:
        """Revoke a token, and return it as it was, with the `links` that have ended."""
        return self._ask("DELETE", f"/v1/tokens/{quote(name, safe='')}")

    def sessions(self) -> list[Session]:
        """Return the sessions of people who have signed in at the identity provider, the newest first."""
        return self._ask("GET", "/v1/sessions")

    def end_session(self, session: str) -> Session:
        """End a session, and return it as it was."""
        return self._ask("DELETE", f"/v1/sessions/{quote(session, safe='')}")

    def end_person(self, name: str) -> Leaver:
        """End the sessions and links of somebody who leaves, and revoke the token of their name."""
        return self._ask("DELETE", f"/v1/people/{quote(name, safe='')}")

    def whoami(self) -> Caller:
        """Return who the server takes this client for, and what its roles allow."""
        return self._ask("GET", "/v1/whoami")

    # executions

    def executions(
        self, job: str = "", query: Mapping[str, str] | None = None, *, limit: int = 0, page: int = 100
    ) -> Iterator[Execution]:
        """Yield the executions of one job, or of all jobs, newest first. `limit` is the most to yield (0: no limit).

        Fires that were skipped or missed, and runs that wait, are among them. They are fetched as you iterate, `page`
        at a time. Pages of more than 100 contain less of each output."""
        query = {"skipped": "true", **(query or {})} if job else query
        yield from self._pages(f"{_job(job)}/executions" if job else "/v1/executions", query, limit, page)

    def _pages(self, path: str, query: Mapping[str, str] | None, limit: int, page: int) -> Iterator[Any]:
        """Yield the items of a list that the server returns in pages."""
        cursor: str | None = ""
        left = limit
        while cursor is not None:
            wanted = {**(query or {}), "limit": str(min(left, page) if limit else page)}
            page_query = {**wanted, "cursor": cursor} if cursor else wanted
            answer, headers, _ = self._http.request("GET", path, query=page_query)
            found: list[Any] = answer
            yield from found[:left] if limit else found
            left -= len(found)
            # When searching, a page may be empty although more pages follow.
            cursor = headers.get("X-Next-Cursor") if left > 0 or not limit else None

    def add_executions(self, job: str, executions: Sequence[Mapping[str, Any]], *, count: bool = False) -> int:
        """Add finished executions from another system to a job's history. Return how many were stored.

        With `count`, the job's counters and figures include each of them once. Then add them in the order in which they
        ended."""
        query = {"count": "true"} if count else {}
        return int(self._ask("POST", f"{_job(job)}/executions", query=query, body=executions)["stored"])

    def execution(self, job: str, execution: str, *, output: bool = True) -> Execution:
        """Return an execution, by its id or its external id. `job` may be empty if no other job has an execution with
        this id."""
        path = _execution(job, execution) if job else f"/v1/executions/{quote(execution, safe='')}"
        return self._ask("GET", path, query={} if output else {"output_size_limit": "0"})

    def output(self, job: str, execution: str, offset: int = 0) -> Iterator[Chunk]:
        """Yield an execution's stored output from byte `offset`, or from the first byte after it that is still kept."""
        position, size = offset, offset + 1
        while position < size:  # an answer ends where bytes are missing
            query = {"offset": str(position)}
            with self._http.stream(f"{_execution(job, execution)}/output", query, "*/*") as stream:
                position = int(stream.headers.get("X-Output-Start", position))
                size = int(stream.headers.get("X-Output-Size", 0))
                for data in stream.chunks():
                    yield Chunk(position, data)
                    position += len(data)

    def follow(self, job: str, execution: str, offset: int = 0) -> Iterator[Piece]:
        """Yield an execution's output from byte `offset` as it is written, until the execution ends."""
        query = {"follow": "true", "offset": str(offset)}
        with self._http.stream(f"{_execution(job, execution)}/output", query, "text/event-stream") as stream:
            for event, data, id in stream.events():
                if event == "end":
                    return
                if event == "output":
                    piece = json.loads(data)
                    yield Piece(piece["offset"], int(id), piece["data"])
        raise Unreachable(f"{self.url} closed the connection before the execution had ended")

    def kill(self, job: str, execution: str) -> Execution:
        """End an execution: send TERM to all its processes, and KILL after its grace period."""
        return self._ask("POST", f"{_execution(job, execution)}/kill")

    def stats(self, days: int = 30) -> list[Day]:
        """Return the number of successes and failures on each of the last days (UTC), oldest first."""
        return self._ask("GET", "/v1/stats", query={"days": str(days)})["stats"]

    def overview(self) -> dict[str, Any]:
        """Return the cluster's health, running executions, the last day's problems, and upcoming fires."""
        return self._ask("GET", "/v1/overview")

    def period(self, since: str = "", until: str = "") -> dict[str, Any]:
        """Return what happened between two times, by default in the last day, and which jobs are still broken."""
        query = {"since": since, "until": until}
        return self._ask("GET", "/v1/period", query={name: time for name, time in query.items() if time})

    def busy(self) -> list[Execution]:
        """Return the running executions on all nodes."""
        return self._ask("GET", "/v1/busy")

    # cluster

    def members(self) -> list[Member]:
        return self._ask("GET", "/v1/members")

    def leader(self) -> Member:
        """Return the leader. Raises `Unavailable` if there is none."""
        return self._ask("GET", "/v1/leader")

    def health(self) -> tuple[bool, dict[str, Any]]:
        """Return whether this server is healthy, and details: the leader, the state of its store, and any problems."""
        answer, _, status = self._http.request("GET", "/health", fine=503)
        return status == 200, answer

    def index(self) -> dict[str, dict[str, str]]:
        """Return a summary of this server: `agent` (with its name), `serf` and `tags`."""
        return self._ask("GET", "/v1")

    def leave(self, node: str = "") -> None:
        """Make a node leave the cluster and stop; by default this server."""
        self._ask("POST", f"/v1/nodes/{quote(node, safe='')}/leave" if node else "/v1/leave")

    def drill(self, fault: str, *, duration: str | None = None, node: str = "", dry_run: bool = False) -> Drill:
        """In about 3 s, `kill` the leader's agent, or `freeze` it for a `duration`. With `node`, only if that server
        leads; with `dry_run`, only return what would happen. Raises `Conflict` if the cluster is not fit for it."""
        body = {"fault": fault, "duration": duration, "node": node, "dry_run": dry_run}
        return self._ask("POST", "/v1/drill", body=body)

    def drill_result(self) -> DrillResult | None:
        """Return what the drill has shown; None until it is over. Then delete its `probe`."""
        return self._ask("GET", "/v1/drill")

    def node_impact(self, node: str, *, limit: int = 100) -> NodeImpact:
        """Return the jobs that have no node, or fewer, while this one is out of service."""
        return self._ask("GET", f"/v1/nodes/{quote(node, safe='')}/impact", query={"limit": str(limit)})

    def drain(self, node: str) -> Member:
        """Drain a node, so that it gets no new runs."""
        return self._ask("POST", f"/v1/nodes/{quote(node, safe='')}/drain")

    def undrain(self, node: str) -> Member:
        """Stop draining a node, so that it gets runs again."""
        return self._ask("POST", f"/v1/nodes/{quote(node, safe='')}/undrain")

    def peers(self) -> list[Peer]:
        """Return the servers that take part in the election, as this server sees them."""
        return self._ask("GET", "/v1/raft/peers")

    def store(self) -> ClusterStore:
        """Return the kind of store, and the servers that keep an embedded one."""
        return self._ask("GET", "/v1/store")

    def remove_node(self, node: str) -> None:
        """Remove a node that is gone for good. A server loses its seat in an embedded store."""
        self._ask("DELETE", f"/v1/nodes/{quote(node, safe='')}")

    def join_command(self, *, agent: bool = False) -> JoinCommand:
        """Return how to start another server, or an `agent` that only runs jobs. It includes the cluster's key."""
        return self._ask("GET", "/v1/join-command", query={"agent": "true"} if agent else {})

    def untagged(self) -> Untagged:
        """Return the jobs that run more than once when a cluster of one node grows, because they have no tags."""
        return self._ask("GET", "/v1/untagged")

    def choose_for_untagged(self, run_on: str, jobs: Sequence[str] = ()) -> UntaggedChoice:
        """Let these jobs run on `one` server each, or accept that they run on `all` nodes. With `one`, `jobs` may name
        which to change. Repeat the call while the result has `more`."""
        return self._ask("POST", "/v1/untagged", body={"run_on": run_on, "jobs": list(jobs)})

    def keys(self) -> KeyReport:
        """Return the gossip keys of all nodes. Needs a token with the scope `write`."""
        return self._ask("GET", "/v1/keyring")

    def change_keys(self, operation: str, key: str) -> KeyReport:
        """Change the gossip keys of all nodes. `operation` is `install`, `use` or `remove`, and `key` is in base64."""
        return self._ask("POST", f"/v1/keyring/{operation}", body={"key": key})

    def settings(self) -> ClusterSettings:
        """Return the settings of the whole cluster."""
        return self._ask("GET", "/v1/settings")

    def put_settings(self, env: Mapping[str, str], *, timezone: str = "") -> ClusterSettings:
        """Replace the environment of all runs. A `timezone` becomes that of the jobs that name none."""
        return self._ask("PUT", "/v1/settings", body={"env": dict(env)} | ({"timezone": timezone} if timezone else {}))

    def retention(self) -> Retention:
        """Return how much the history keeps."""
        return self._ask("GET", "/v1/retention")

    def paused(self) -> Pause:
        return self._ask("GET", "/v1/pause")

    def pause(self, reason: str = "") -> Pause:
        """Pause all scheduling in the cluster. Runs in flight continue."""
        return self._ask("POST", "/v1/pause", body={"reason": reason})

    def unpause(self) -> Pause:
        return self._ask("POST", "/v1/unpause")

    def standby(self) -> Standby:
        """Return whether this cluster schedules or stands by for another one."""
        return self._ask("GET", "/v1/standby")

    def promote(self, *, force: bool = False) -> Standby:
        """Make this cluster schedule, and the other one stand by. With `force`, even if that can't be stopped."""
        return self._ask("POST", "/v1/standby/promote", query={"force": "true"} if force else None)

    def follow_other(self) -> Standby:
        """Make this cluster stand by, and replace its jobs with those of the other one."""
        return self._ask("POST", "/v1/standby/follow")

    def _post_once(self, path: str, body: Mapping[str, Any] | None, key: str | None) -> Any:
        """Send a request with an Idempotency-Key, by default a new one. Repeat it if its outcome is unknown."""
        headers = {"Idempotency-Key": os.urandom(16).hex() if key is None else key}
        for pause in _REPEAT_AFTER:
            try:
                return self._ask("POST", path, body=body, headers=headers)
            except (Unreachable, Unavailable):
                if not self._honours_keys():
                    raise
            self._http.sleep(pause)
        return self._ask("POST", path, body=body, headers=headers)

    def _honours_keys(self) -> bool:
        """Whether a server answers, and none is so old that it would carry out a repeated request again."""
        try:
            nodes = self._ask("GET", "/v1/nodes")
        except ClientError:
            return False
        versions = {node["version"] for node in nodes if node["server"] and node["status"] != "left"}
        return versions.isdisjoint(_BEFORE_KEYS)

    def _ask(self, method: str, path: str, **options: Any) -> Any:
        """Send a request and return the JSON of the response. `options` are those of the transport's `request`."""
        return self._http.request(method, path, **options)[0]


def _job(name: str) -> str:
    return f"/v1/jobs/{quote(name, safe='')}"


def _record(job: str, record: str) -> str:
    return f"{_job(job)}/records/{quote(record, safe='')}"


def _execution(job: str, execution: str) -> str:
    return f"{_job(job)}/executions/{quote(execution, safe='')}"
