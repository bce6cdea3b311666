"""Measures how late a job that fires each second starts while users send the slowest inputs that we know.

    python -m bench.slow_input_bench [--seconds 3] [--senders 4] [--cluster] [WORD ...]

One server gets each kind of input from several connections, over and over, while a dashboard's stream of events is
open. An idle server comes first, for comparison. With words, only the kinds whose names contain one of them are sent.
The exit code is 1 if a run was over 1 s late.

With --cluster, a follower among three servers gets the inputs, so the leader has not seen them before they are stored.
The leader is stopped before the inputs, and again during the edits of many jobs, to show what they add to an election.
"""

import argparse
import http.client
import json
import math
import sys
import threading
import time
import zoneinfo
from collections import deque
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import count, cycle, product
from typing import Any, NamedTuple

from bench.agent import Agent, agent
from bench.cluster import prepared
from bench.fires_bench import seconds_of
from tests.support.agents.cluster import Cluster, ClusterNode

MAX_LATE_SECONDS = 1.0
ANSWER_TIMEOUT_SECONDS = 120
NUMBER = "@NUMBER@"
"""Each request has another number in this place, so that no cache helps."""


Server = Agent | ClusterNode


class Request(NamedTuple):
    method: str
    path: str
    body: bytes = b""


def send(endpoint: str, body: object) -> Request:
    method, path = endpoint.split()
    return Request(method, f"/v1{path}", json.dumps(body, separators=(",", ":"), ensure_ascii=False).encode())


def job(name: str = "slow", executor: str = "shell", **fields: Any) -> dict[str, Any]:
    return {
        "name": name,
        "schedule": "@manually",
        "executor": executor,
        "executor_config": {"command": "true"},
    } | fields


def options(executor: str, **config: str) -> Request:
    return send("POST /jobs", job(executor=executor, executor_config=config))


def run(executor: str = "shell", **config: str) -> Request:
    """Store a job and run it. Each run ends before the next one starts."""
    return send("POST /jobs?runoncreate=true", job("run", executor, executor_config=config, concurrency="forbid"))


def dry_run(jobs: object) -> Request:
    return send("POST /apply", {"dry_run": True, "jobs": jobs})


def rules(*texts: str) -> str:
    return " ".join(["DTSTART:19700106T000000", *(f"RRULE:FREQ={text}" for text in texts)])


def event(*lines: str) -> str:
    return "\n".join(["BEGIN:VEVENT", *lines, "END:VEVENT", ""])


def schedule_inputs() -> Iterator[tuple[str, list[Request]]]:
    never = [f"DAILY;BYSETPOS={position}" for position in range(5, 35)]
    blackouts = [{"schedule": f"{second}/20 * * * * *", "duration": "1s"} for second in range(20)]
    timings: list[dict[str, Any]] = [
        {"schedule": rules(*never)},
        {"schedules": [{"schedule": rules(text)} for text in never[:20]]},
        {"schedule": rules("DAILY", *(f"HOURLY;INTERVAL={168 * weeks};BYDAY=MO" for weeks in range(1, 30)))},
        {"schedule": rules("DAILY", "SECONDLY;INTERVAL=604801;BYDAY=MO", "SECONDLY;INTERVAL=1209601;BYDAY=MO")},
        {"schedule": rules(f"MONTHLY;BYMONTHDAY={','.join(map(str, range(1, 32)))};BYSETPOS=1;COUNT=10000")},
        {"schedule": "* * * * * *", "blackouts": blackouts},
        {"schedules": [{"schedule": "@daily", "timezone": f"Americq/Los_Angeles{n}{NUMBER}"} for n in range(20)]},
    ]
    yield "schedules: previews", [send("POST /schedule/preview", timing | {"count": 1000}) for timing in timings]
    yield "schedules: jobs", [send("POST /jobs", job(**timing)) for timing in timings]
    starts = (f"DTSTART:20200101T10{second // 60:02}{second % 60:02}" for second in range(500))
    busy = "".join(event(start, "DURATION:P1D", "RRULE:FREQ=SECONDLY") for start in starts)
    removed = [f"EXDATE;TZID=Europe/Berl{number}:20270101" for number in range(2000)]
    zones = [event("DTSTART:20270101", *removed[:count]) for count in (300, 2000)]  # within the budget, and beyond it
    calendars = [{"icalendar": text, "description": NUMBER} for text in (busy, *zones)]
    yield "calendars: previews", [send("POST /calendar/preview", calendar) for calendar in calendars]
    excluded = send("POST /jobs", job(schedule="* * * * * *", calendars=["slow"]))
    writes = [send("PUT /calendars/slow", calendar) for calendar in calendars]
    yield "calendars: in use", [writes[1], excluded, writes[0], excluded, writes[2], send("POST /jobs", job())]
    lines = ("* * * * * a " + '"\\' * 1990, "A='a'" + " " * 3990 + "!", "* * * * * curl a://" + "/" * 3950)
    texts = [*(f"{line}\n" * 24 for line in lines), "0 0 31 2 * true\n" * 1000]
    yield "crontabs", [send("POST /crontab/preview", {"text": text}) for text in texts]


def job_inputs() -> Iterator[tuple[str, list[Request]]]:
    keys = [f"k{number}" for number in range(60_000)]
    yield "JSON with many values", [send("POST /jobs", job(calendars=[0.5] * size)) for size in (99_000, 250_000)]
    yield "JSON with deep nesting", [Request("POST", "/v1/jobs", text * 1_000_000) for text in (b"[", b"9")]
    yield "amendments for Dkron", [send("POST /jobs", job(metadata=dict.fromkeys(keys)))]
    yield "misspelt fields", [dry_run([job() | dict.fromkeys(keys)]), dry_run([job() | {"a." * 400_000: 1}])]
    durations = [options("shell", timeout=text) for text in ("11s" * 50 + "!", "0" * 900_000 + "!")]
    yield "durations and sizes", [*durations, options("shell", mem_limit="1" + " " * 900_000 + "!")]
    commands = (
        f"echo '{NUMBER}{'a' * 99_000}';",
        f"echo {NUMBER};" + '"a"' * 22_000,
        "curl " * 19_000,
        NUMBER + ";" * 99_000,
    )
    yield "commands", [options("shell", command=command) for command in commands]
    words = (
        "sh -c a " + "{{var: RUN_ID}} " * 6000,
        "sh " + "-o sh " * 16_000,
        "su " * 30_000,
        "a -" + "c" * 99_000 + "!",
    )
    yield "words of containers", [options("docker", image="a", command=f"{text} {{{{var: RUN_ID}}}}") for text in words]
    variables = ("A=" + "$a" * 49_000, "A=1" + " a=b" * 24_000, "{{" * 49_000)
    yield "environments", [options("shell", command="true", env=env) for env in variables]
    blanks = " " * 99_000
    sql = options("sql", url="sqlite:///:memory:", statement="SELECT 1", fail_if=f"a{blanks}!")
    grpc = options("grpc", url="127.0.0.1:1/a.B/C", headers=f"a:{blanks}é")
    rabbitmq = options("rabbitmq", url=f"amqp://127.0.0.1:1/{blanks}!", **{"queue.name": "a"})
    yield "options of executors", [sql, grpc, rabbitmq]
    value = "{{var: RUN_ID}}"
    calls = [
        options("http", method="POST", url="http://127.0.0.1:1/", body=body)
        for body in (value * 6000, '{"a' + value + '\\"' * 30_000, "{{A|" * 25_000, f"<?xml{'<![CDATA[' * 9000}{value}")
    ]
    query = options("sql", url="mysql://127.0.0.1:1/a", statement=value + "'" + "\\'" * 30_000)
    lines = send("PUT /jobs/slow", job(executor_config={"script": "a\n" + "; set -a" * 7000 + NUMBER}))
    patterns_of_like = options("sql", url="mysql://127.0.0.1:1/a", statement=f" LIKE 'select {value}' ||" * 2500)
    yield "variables and several lines", [*calls, query, patterns_of_like, lines]
    patterns = (NUMBER + "[a-\uffff]" * 1900, f"(?i){NUMBER}" + "[a-\uffff]" * 40, NUMBER + "[aя1]" * 1900)
    http = [options("http", method="GET", url="http://127.0.0.1:1/", expectBody=pattern) for pattern in patterns]
    yield "regular expressions: compiling", http
    hook = {"url": "http://127.0.0.1:1/", "body": "{" * 99_000}
    yield "templates", [send("PUT /channels/slow", {"webhook": hook})]


def bulk_inputs() -> Iterator[tuple[str, list[Request]]]:
    lists = ([0] * 3_900_000, [{}] * 1_900_000, ["ab"] * 490_000, [[]] * 20_000_000)
    yield "apply: 60 MB of small values", [*map(dry_run, lists), dry_run(dict.fromkeys(range(3_900_000)))]
    yield "apply: many jobs", [dry_run([job(f"job-{number}") for number in range(20_000)])]
    loop = [job(f"job-{number}", parent_job=f"job-{(number + 1) % 20_000}") for number in range(20_000)]
    yield "apply: a loop of parents", [dry_run(loop)]
    yield "restore: many jobs", [send("POST /restore?atomic=true", [*(job(f"j{n}") for n in range(20_000)), {}])]
    jobs = [job(f"job-{number}", schedule=f"{number % 60}/1 * * * * *") for number in range(100)]
    timeline = send("POST /timeline/preview", {"job": "probe", "schedule": "* * * * * *"})
    yield "whatif and the timeline", [send("POST /whatif", {"jobs": jobs}), timeline]


def run_inputs(port: int) -> Iterator[tuple[str, list[Request]]]:
    url = f"http://127.0.0.1:{port}/v1/openapi.yaml"
    yield "regular expressions: searching", [run("http", method="GET", url=url, expectBody=r"(?s)(?:.*+!|(\w+)+\0)")]
    aliases = f"- &a {'x' * 4000}\n- &b [{'*a,' * 400}]\n- [{'*b,' * 400}]"
    yield "YAML aliases", [run(script=f"cat > $RUN_DIR/return_data.yaml <<E\n{aliases}\nE\n", run_dir="true")]
    secret = send("PUT /secrets/slow", {"value": "a" * 20_000})
    printer = r"head -c 1000000 /dev/zero | tr '\0' a"
    yield "masking of secrets", [secret, run(command=printer, shell="true", env="A={{secret: slow}}")]
    lines = ("".join(letters) for size in range(4, 11) for letters in product("ab", repeat=size))
    secret = send("PUT /secrets/lines", {"value": "\n".join(lines)[:20_000]})
    printer = r"yes abbabaab | tr -d '\n' | head -c 200000"
    yield "secrets with many lines", [secret, run(command=printer, shell="true", env="A={{secret: lines}}")]
    checks = run(command=f"echo 'OK|' {'a ' * 4000}", shell="true", exit_codes="nagios")
    failure = run(command=f"echo {'connect to ' * 700}; exit 1", shell="true")
    silence = send("POST /silences", {"jobs": [f"{'*a' * 490}{NUMBER}{n}" for n in range(100)], "for": "1h"})
    yield "scans of output, and globs", [checks, failure, silence]


def stored_inputs() -> Iterator[tuple[str, list[Request]]]:
    """These jobs and calendars stay, so they come last."""
    zones = sorted(zone for zone in zoneinfo.available_timezones() if zone.startswith(("Europe/", "Asia/")))[:100]
    weeks = (f"RRULE:FREQ=YEARLY;INTERVAL={number % 200 + 1};BYWEEKNO={number % 50 + 1}" for number in range(500))
    calendar = {"icalendar": "".join(event("DTSTART:19700101", rule) for rule in weeks), "description": NUMBER}
    spread = {"schedule": "H/10 * * * * *", "calendars": ["zones"], "shadow": True}
    jobs = [job(f"zone-{number}", timezone=zone, **spread) for number, zone in enumerate(zones)]
    writes = [send("PUT /calendars/zones", calendar), send("POST /apply", {"jobs": jobs}), Request("GET", "/v1/jobs")]
    yield "a calendar in 100 time zones", writes
    slow = rules("DAILY", "SECONDLY;INTERVAL=604801;BYDAY=MO", "SECONDLY;INTERVAL=1209601;BYDAY=MO")
    jobs = [job(f"rules-{n}", schedule=slow.replace("T000000", f"T00{n // 60:02}{n % 60:02}")) for n in range(200)]
    yield "apply: 200 slow schedules", [send("POST /apply", {"jobs": jobs}), Request("GET", "/v1/jobs")]
    stored = send("POST /apply", {"jobs": [job(f"stored-{number}") for number in range(2000)]})
    yield "searches for jobs", [stored, Request("GET", f"/v1/search?search={'e+' * 4000}")]
    yield "apply: edits of 2,000 jobs", [many_edits()]


def many_edits() -> Request:
    return send("POST /apply", {"jobs": [job(f"stored-{number}", displayname=NUMBER) for number in range(2000)]})


def keep_sending(running: Server, requests: list[Request], until: float) -> set[int]:
    """Send each request at least once, and go on until this time. Return the statuses of the responses."""
    statuses: set[int] = set()
    with closing(http.client.HTTPConnection("127.0.0.1", running.port, timeout=ANSWER_TIMEOUT_SECONDS)) as connection:
        for sent, request in zip(count(1), cycle(requests)):
            connection.request(*request[:2], request.body.replace(NUMBER.encode(), b"%d" % time.monotonic_ns()))
            response = connection.getresponse()
            response.read()
            statuses.add(response.status)
            if sent >= len(requests) and time.time() > until:
                break
    return statuses


def worst_lateness(running: Server, begun: float) -> float:
    """Wait for the probe's next fire. Return how late the latest of its runs since `begun` has started, in seconds."""
    last = math.ceil(time.time())
    while True:
        runs = running.call("GET", "/v1/executions?job=probe&limit=200")
        starts = {seconds_of(run["fire_time"]): seconds_of(run["started_at"]) for run in runs if run["started_at"]}
        if last in starts or time.time() > last + ANSWER_TIMEOUT_SECONDS:
            return max(starts.get(fire, math.inf) - fire for fire in range(math.ceil(begun), last + 1))
        time.sleep(0.1)


def measure(running: Server, kind: str, requests: list[Request], given: argparse.Namespace) -> float:
    """Send one kind of input, and print and return the probe's worst lateness meanwhile."""
    begun = time.time()
    until = begun + given.seconds
    with ThreadPoolExecutor(given.senders) as threads:
        senders = [threads.submit(keep_sending, running, requests, until) for _ in range(given.senders)]
    statuses = sorted({status for sender in senders for status in sender.result()})
    took = time.time() - begun
    late = worst_lateness(running, begun)
    print(f"{kind:34} {late * 1000:6.0f} ms late; sent for {took:4.1f} s; statuses {statuses}", flush=True)
    return late


def follow_events(running: Server) -> None:
    """Read the events that a dashboard does, until the server stops."""
    connection = http.client.HTTPConnection("127.0.0.1", running.port)
    with closing(connection), suppress(ConnectionError, http.client.IncompleteRead):
        connection.request("GET", "/v1/events?only=job,overview")
        deque(connection.getresponse(), maxlen=0)


def measure_inputs(receiver: Server, leader: Server, given: argparse.Namespace) -> float:
    """Send the chosen inputs to the receiver, and return the probe's worst lateness."""
    threading.Thread(target=follow_events, args=[leader], daemon=True).start()
    kinds = [*schedule_inputs(), *job_inputs(), *bulk_inputs(), *run_inputs(receiver.port), *stored_inputs()]
    begun = time.time()
    time.sleep(given.seconds)
    print(f"{'an idle server':34} {worst_lateness(receiver, begun) * 1000:6.0f} ms late", flush=True)
    chosen = [(kind, requests) for kind, requests in kinds if any(word in kind for word in given.words or [""])]
    return max(measure(receiver, kind, requests, given) for kind, requests in chosen)


def measure_election(running: Cluster, when: str) -> None:
    """Stop the leader, print the probe's worst lateness until the next one has taken over, and start it again."""
    leader = running.wait_for_leader()
    begun = time.time()
    leader.stop()
    late = worst_lateness(running.wait_for_leader(), begun)
    print(f"{f'an election {when}':34} {late * 1000:6.0f} ms late", flush=True)
    running.start()


def measure_election_during_edits(running: Cluster, given: argparse.Namespace) -> None:
    """Every server has a dashboard's stream open, because a busy server falls behind the store most easily."""
    receiver = running.follower()
    for server in running.servers:
        threading.Thread(target=follow_events, args=[server], daemon=True).start()
    with ThreadPoolExecutor(1) as threads:
        sender = threads.submit(keep_sending, receiver, [many_edits()], time.time() + 2 * given.seconds)
        time.sleep(given.seconds)
        measure_election(running, "during many edits")
    sender.result()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--senders", type=int, default=4)
    parser.add_argument("--cluster", action="store_true")
    parser.add_argument("words", nargs="*")
    given = parser.parse_args()
    probe = job("probe", schedule="* * * * * *", tags={"server": "true:1"})
    if given.cluster:
        with prepared("own") as (servers, _):
            servers.start()
            servers.any().call("POST", "/v1/jobs", probe)
            measure_election(servers, "before the inputs")
            worst = measure_inputs(servers.follower(), servers.wait_for_leader(), given)
            measure_election_during_edits(servers, given)
    else:
        with agent("--log-level=error") as running:
            running.call("POST", "/v1/jobs", probe)
            worst = measure_inputs(running, running, given)
    print(f"worst: {worst * 1000:.0f} ms")
    return int(worst > MAX_LATE_SECONDS)


if __name__ == "__main__":
    sys.exit(main())
