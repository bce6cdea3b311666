"""Reads a job's SQL before it runs on MySQL, which can't count or undo every change, and reads `||` as OR."""

import re
from itertools import groupby, pairwise, takewhile
from typing import Final

# MySQL executes comments that begin with /*! or /*M!, so they are not left out.
_WORD_PATTERN: Final = re.compile(
    r"""
    (?: --(?!\S) | \# ) [^\n]*  |  /\* (?! M?! ) .*? (?: \*/ | \Z )
    | ( '(?: \\. | [^'\\] )*+ '?  |  "(?: \\. | [^"\\] )*+ "?  |  `[^`]* `?  |  [\w$]+  |  \S )
    """,
    re.VERBOSE | re.DOTALL,
)
_CHANGING_VERBS: Final = frozenset({"insert", "update", "delete", "replace"})
_WORDS_AFTER_TABLES: Final = frozenset({"(", "select", "set", "where"})
_CONDITION_WORDS: Final = frozenset({*"=<>!(.", "between", "exists", "in", "is", "like", "not", "regexp"})


def split_statements(sql: str) -> list[list[str]]:
    """Return the words, strings and signs of each statement, in lower case."""
    words = [word.lower() for word in _WORD_PATTERN.findall(sql) if word]
    return [list(group) for is_end, group in groupby(words, lambda word: word == ";") if not is_end]


def find_changed_tables(sql: str) -> list[str]:
    """Return words, in lower case, among which are the names of the tables that the SQL changes. The list is empty if
    it has no INSERT, UPDATE, DELETE or REPLACE, or if a statement may commit or hide changes, as CALL may."""
    names: list[str] = []
    for statement in split_statements(sql):
        sets_variable = statement[:2] == ["set", "@"] and "autocommit" not in statement
        if statement[0] not in {*_CHANGING_VERBS, "select", "with", "("} and not sets_variable:
            return []
        for index, (word, following) in enumerate(pairwise([*statement, ""])):
            if word in _CHANGING_VERBS and following != "(":  # INSERT and REPLACE are functions, too
                tables = takewhile(lambda each: each not in _WORDS_AFTER_TABLES, statement[index:])
                names += [name.strip("`") for name in tables]
                break
    return names


def joins_with_pipes(sql: str) -> bool:
    """Return whether `||` stands before a text, after `'%'`, or beside a parameter without a condition after it."""
    words = [word for statement in split_statements(sql) for word in (*statement, ";")] + [";"] * 2
    return any(
        right[0] in "'\"" or left == "'%'" or ("?" in (left, right) and not {right, after} & _CONDITION_WORDS)
        for left, first, second, right, after in zip(*(words[start:] for start in range(5)), strict=False)
        if first == second == "|"
    )
