"""The dashboard's modules don't import each other in circles, not even lazily."""

import re
from graphlib import TopologicalSorter
from pathlib import Path

from dkronpy.features import dashboard

STATIC = Path(dashboard.__file__).with_name("static").resolve()
COMMENT = re.compile(r"/\*\*.*?\*/", re.DOTALL)
IMPORT = re.compile(r"(?:\bfrom |\bimport[ (])'(\.[^']+)'")


def imports_of(module):
    return {(module.parent / path).resolve() for path in IMPORT.findall(COMMENT.sub("", module.read_text()))}


def test_no_circles():
    graph = {module: imports_of(module) for module in STATIC.rglob("*.js") if "vendor" not in module.parts}
    assert STATIC / "parts/rerun-dialog.js" in graph[STATIC / "parts/run-job.js"], "lazy imports count"
    assert all(module.exists() for module in TopologicalSorter(graph).static_order())  # CycleError names the circle
