"""Matches many roles against many jobs without trying every pair, because each customer may have a role."""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

from dkronpy.core.model.auth.roles import Role, compile_patterns, names_for_patterns
from dkronpy.core.model.job import Job
from dkronpy.util.prefix_index import PrefixIndex, prefix_of


class _Field(NamedTuple):
    """A text of a job that roles match against their patterns."""

    attribute: str
    metadata_key: str = ""

    def reader(self) -> Callable[[Job], str]:
        key = self.metadata_key
        return (lambda job: job.metadata.get(key, "")) if self.attribute == "metadata" else attrgetter(self.attribute)


_NAME: Final = _Field("name")


def _conditions_of(role: Role) -> dict[_Field, tuple[str, ...]]:
    """Return the role's patterns for each field that it restricts. A role for all jobs matches every name."""
    conditions = {_NAME: tuple(role.jobs), _Field("owner"): tuple(role.owners)}
    conditions |= {_Field("metadata", key): (pattern,) for key, pattern in role.metadata.items()}
    return {field: patterns for field, patterns in conditions.items() if patterns} or {_NAME: ("*",)}


def select_covered(role: Role, jobs: Iterable[Job]) -> Iterable[Job]:
    """Return the jobs that the role covers. This is several times faster than calling `Role.covers` for each."""
    for field, patterns in _conditions_of(role).items():
        read = field.reader()
        match = compile_patterns(patterns)
        jobs = [job for job in jobs if match(read(job)) or (job.steps and field is _NAME and match(job.steps[0]))]
    return jobs


class RoleIndex[Value]:
    """Keeps values under roles, and finds the values whose roles cover a job."""

    def __init__(self, entries: Iterable[tuple[Role, Value]] = ()) -> None:
        self._entries = PrefixIndex[_Field, tuple[Role, Value]]()
        for role, value in entries:
            self.add(role, value)

    def add(self, role: Role, value: Value) -> None:
        conditions = _conditions_of(role).items()
        prefixes = ({(field, prefix_of(pattern)) for pattern in patterns} for field, patterns in conditions)
        self._entries.add((role, value), prefixes)

    def find(self, name: str, job: Job | None) -> set[Value]:
        """Return the values whose roles cover the job. The arguments are those of `Role.covers`."""
        found = set[Value]()
        for field in self._entries.fields:
            if field is _NAME:
                texts = names_for_patterns(name, job)
            elif job is not None:
                texts = (field.reader()(job),)
            else:
                continue
            for role, value in chain.from_iterable(self._entries.find(field, text) for text in texts):
                if role.covers(name, job):
                    found.add(value)
        return found


class JobIndex:
    """Finds the jobs that a role covers. A field is only indexed once it is needed, because that takes memory."""

    def __init__(self, jobs: Mapping[str, Job]) -> None:
        self._jobs = jobs
        self._sorted_names: list[str] | None = None
        self._names_by_text: dict[_Field, defaultdict[str, dict[str, None]]] = {}

    @property
    def sorted_names(self) -> list[str]:
        """The names of all jobs. They are kept, because sorting a million would block the event loop for a second."""
        if self._sorted_names is None:
            self._sorted_names = sorted(self._jobs)
        return self._sorted_names

    def update(self, name: str, old: Job | None, new: Job | None) -> None:
        """Note that a job was created, changed or deleted."""
        if self._sorted_names is not None:
            if old is None and new is not None:
                insort(self._sorted_names, name)
            elif old is not None and new is None:
                del self._sorted_names[bisect_left(self._sorted_names, name)]
        for field, names in self._names_by_text.items():
            read = field.reader()
            if old is not None:
                del names[read(old)][name]
                if not names[read(old)]:
                    del names[read(old)]
            if new is not None:
                names[read(new)][name] = None

    def find(self, role: Role) -> Iterable[Job]:
        """Return the jobs that the role covers. A job that matches several patterns may be repeated."""
        choices = [self._find_candidates(field, patterns) for field, patterns in _conditions_of(role).items()]
        fewest = min(choices, key=_count_names)
        jobs = [*map(self._jobs.__getitem__, chain.from_iterable(fewest))]
        heads = [self._jobs[job.chain] for job in jobs if job.first_step and job.chain in self._jobs]
        return select_covered(role, chain(jobs, heads))

    def _find_candidates(self, field: _Field, patterns: tuple[str, ...]) -> list[Collection[str]]:
        if field is _NAME:
            return [self._names_with_prefix(prefix) for prefix in dict.fromkeys(map(prefix_of, patterns))]
        if (names := self._names_by_text.get(field)) is None:
            names = self._names_by_text[field] = defaultdict(dict)
            read = field.reader()
            for name, job in self._jobs.items():
                names[read(job)][name] = None
        return [names[text] for text in filter(compile_patterns(patterns), names)]

    def _names_with_prefix(self, prefix: str) -> list[str]:
        names = self.sorted_names
        return names[bisect_left(names, prefix) : bisect_right(names, prefix, key=itemgetter(slice(len(prefix))))]


def _count_names(groups: Iterable[Collection[str]]) -> int:
    return sum(map(len, groups))
