"""Writes messages about jobs and the cluster, and delivers them to channels."""

from __future__ import annotations
