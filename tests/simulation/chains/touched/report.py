"""Prints the findings by law for many seeds, or the story of one.

python -m tests.simulation.chains.touched.report --seeds 300 [--only apply kill]
python -m tests.simulation.chains.touched.report --story 17"""

import argparse
import logging
import sys
import time
from collections import defaultdict

from tests.simulation.chains.touched.laws import Finding, Law, check
from tests.simulation.chains.touched.users import TOUCHES, play


def tell(seed: int, touches: list[str]) -> tuple[list[str], bool]:
    story = play(seed, touches)
    findings = check(story)
    return [story.tell(), *(f"{law.name}: night {night}: {text}" for law, night, text in findings)], bool(findings)


def count(seeds: range, touches: list[str]) -> tuple[list[str], bool]:
    found: dict[Law, list[tuple[int, Finding]]] = defaultdict(list)
    tries = executions = 0
    for seed in seeds:
        try:
            story = play(seed, touches)
        except Exception as error:
            error.add_note(f"in seed {seed}")
            raise
        tries += len(story.starts)
        executions += len(story.ledger)
        for finding in check(story):
            found[finding.law].append((seed, finding))
    lines = [f"{len(seeds)} seeds, {tries} tries, {executions} executions, {time.process_time():.0f} s of CPU"]
    for number, law in enumerate(Law, 1):
        affected = sorted({seed for seed, _ in found[law]})
        lines.append(f"{number}. {law.value}: {len(found[law])} findings in {len(affected)} seeds {affected[:12]}")
        examples = dict(reversed(found[law]))
        lines += [f"     seed {seed}, night {examples[seed].night}: {examples[seed].text}" for seed in affected[:3]]
    return lines, any(found.values())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--seeds", type=int, default=60, help="how many seeds")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--story", type=int, metavar="SEED", help="tell what happens with this seed")
    parser.add_argument(
        "--only", nargs="*", choices=TOUCHES, default=TOUCHES, help="touch the chain only in these ways"
    )
    given = parser.parse_args()
    logging.disable(logging.WARNING)  # Steps fail on purpose.
    seeds = range(given.first, given.first + given.seeds)
    lines, has_findings = count(seeds, given.only) if given.story is None else tell(given.story, given.only)
    print("\n".join(lines))  # noqa: T201 - this is a program
    return has_findings


if __name__ == "__main__":
    sys.exit(main())
