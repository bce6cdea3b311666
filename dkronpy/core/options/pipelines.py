"""Finds the pipelines in a shell's code, so that a message can quote them. What a job does never depends on this."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

_CODE_PATTERN: Final = re.compile(
    r"""\\. | \$'(?:[^'\\]|\\.)*+'? | '[^']*+'? | (?P<comment>(?<![^\s;&|(])\#[^\n]*+)
    | <<< | <<-?[ \t]*+['"\\]?(?P<heredoc>[A-Za-z_][\w-]*+)['"]? | [<>][&|] | &>
    | (?P<pipe>\|(?!\|)&?(?:\s|\#[^\n]*+)*+) | (?P<end>\|\||&&|[;&\n]) | [()"`]""",
    re.VERBOSE | re.DOTALL,
)
_QUOTED_PATTERN: Final = re.compile(r'\\.|\$\(|["`]', re.DOTALL)
_CLOSERS: Final = {"(": ")", "$(": ")", '"': '"', "`": "`"}
_KEYWORDS_PATTERN: Final = re.compile(r"\s*+(?:(?:then|else|do|time|\{|[\w-]++ *+\(\) *+\{)\s++)*+")


class Span(NamedTuple):
    start: int
    end: int


type Pipeline = tuple[Span, ...]
"""The places of the commands that `|` connects. A single command is a pipeline, too."""


@dataclass
class _Level:
    """The whole text, or a part in parentheses or quotes. `start` is where its current command begins."""

    closer: str
    start: int
    parts: list[Span] = field(default_factory=list[Span])

    def end_command(self, text: str, end: int, following: int) -> None:
        keywords = _KEYWORDS_PATTERN.match(text, self.start, end)
        if (start := keywords.end() if keywords else self.start) < end:
            self.parts.append(Span(start, end))
        self.start = following

    def end_pipeline(self, text: str, end: int, following: int) -> Iterator[Pipeline]:
        self.end_command(text, end, following)
        if self.parts:
            yield tuple(self.parts)
        self.parts = []


def find_pipelines(text: str) -> Iterator[Pipeline]:
    """Yield all pipelines, also those in subshells and in `$(…)`."""
    levels = [_Level("", 0)]
    heredocs: list[str] = []
    position = 0
    while match := (_QUOTED_PATTERN if levels[-1].closer == '"' else _CODE_PATTERN).search(text, position):
        level, token, position = levels[-1], match[0], match.end()
        if token == level.closer:
            levels.pop()
            if token != '"':
                yield from level.end_pipeline(text, match.start(), position)
        elif token in _CLOSERS:
            levels.append(_Level(_CLOSERS[token], position))
        elif token == ")":  # It ends a pattern of `case`.
            level.start, level.parts = position, list[Span]()
        elif match.lastgroup == "heredoc":
            heredocs.append(match["heredoc"])
        elif match.lastgroup == "pipe":
            level.end_command(text, match.start(), position)
        elif match.lastgroup is not None:
            while heredocs and token == "\n":
                position = _skip_heredoc(text, position, heredocs.pop(0))
            yield from level.end_pipeline(text, match.start(), position)
    yield from levels[0].end_pipeline(text, len(text), len(text))


def _skip_heredoc(text: str, position: int, last_line: str) -> int:
    end = re.compile(rf"^\t*+{last_line}$", re.MULTILINE).search(text, position)
    return end.end() if end else len(text)


def has_pipe(text: str) -> bool:
    return "|" in text and any(len(pipeline) > 1 for pipeline in find_pipelines(text))
