"""Copies the log of a task's container from CloudWatch to the output."""

from __future__ import annotations

from typing import Final

from dkronpy.executors.ecs.aws import Aws, AwsError
from dkronpy.executors.ecs.options import Json

_OVERLAP: Final = 10_000
"""How far, in ms, each reading goes back before the newest line: CloudWatch may show a line later than newer ones."""


def logs_of(aws: Aws, definition: Json) -> list[CloudWatchLog]:
    """Return the logs of the containers that write to CloudWatch."""
    containers: list[Json] = definition["containerDefinitions"]
    logged = [each for each in containers if each.get("logConfiguration", {}).get("logDriver") == "awslogs"]
    return [CloudWatchLog(aws, container, named=len(logged) > 1) for container in logged]


class CloudWatchLog:
    """The log of one container. It is read by FilterLogEvents, the right that Dkron Pro's nodes have."""

    def __init__(self, aws: Aws, container: Json, *, named: bool) -> None:
        self._aws = aws
        self._name: str = container["name"]
        self._options: dict[str, str] = container["logConfiguration"].get("options", {})
        self._prefix = f"[{self._name}] " if named else ""
        self._recent: dict[str, int] = {}
        """The times of the lines that the next reading returns again, by their ids."""
        self._since = 0
        self.problem = ""
        """Why the last reading has failed."""

    async def copy(self, task: Json, patience: float) -> bool:
        """Print the new lines, and return whether there were any."""
        if not (stream := self._stream(task)):
            return False
        group, region = self._options.get("awslogs-group", ""), self._options.get("awslogs-region", "")
        request: Json = {"logGroupName": group, "logStreamNames": [stream], "startTime": self._since}
        self.problem, copied = "", False
        while True:
            try:
                page = await self._aws.call("logs:FilterLogEvents", request, patience=patience, region=region)
            except AwsError as error:
                if error.code != "ResourceNotFoundException":  # the container has not started
                    self.problem = f"the log of container {self._name} can't be read to its end: {error}"
                return copied
            copied |= self._print(page["events"])
            if not page.get("nextToken"):
                return copied
            request = {**request, "nextToken": page["nextToken"]}

    def _stream(self, task: Json) -> str:
        """Return the name of the container's stream; "" if it is not known yet."""
        if prefix := self._options.get("awslogs-stream-prefix"):
            return f"{prefix}/{self._name}/{task['taskArn'].rpartition('/')[2]}"
        return next(
            (each.get("runtimeId", "") for each in task.get("containers", ()) if each["name"] == self._name), ""
        )

    def _print(self, events: list[Json]) -> bool:
        new = [event for event in events if event["eventId"] not in self._recent]
        for event in new:
            print(self._prefix + event["message"])
            self._recent[event["eventId"]] = event["timestamp"]
            self._since = max(self._since, event["timestamp"] - _OVERLAP)
        self._recent = {key: at for key, at in self._recent.items() if at >= self._since}
        return bool(new)
