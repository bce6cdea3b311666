import sys
from collections.abc import Callable, Generator
from pathlib import Path

import pytest

from tests.support.agents.dialling import Branch


@pytest.fixture
def make_branch(tmp_path: Path) -> Generator[Callable[..., Branch]]:
    made: list[Branch] = []

    def make(*options: str, data: Path | None = None) -> Branch:
        made.append(Branch(tmp_path / f"branch{len(made)}", options, data=data))
        return made[-1]

    yield make
    for branch in made:
        sys.stdout.write(branch.logged())  # shown if the test fails
        branch.clean_up()
