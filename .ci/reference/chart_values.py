"""Shows the values of the Helm chart, with their comments."""

from __future__ import annotations

from pathlib import Path

VALUES = Path(__file__).resolve().parents[2] / "deploy/helm/values.yaml"


def render() -> str:
    _header, _, values = VALUES.read_text().partition("\n\n")
    return f"```yaml\n{values}```"
