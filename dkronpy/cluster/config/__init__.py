"""Loads the settings of a node from flags, DKRON_* variables and a configuration file."""

from __future__ import annotations

from dkronpy.cluster.config.addresses import Address
from dkronpy.cluster.config.keys import (
    Backend,
    ConfigError,
    Group,
    JobDirRemove,
    LogFormat,
    LogLevel,
    Profile,
    TakeOver,
)
from dkronpy.cluster.config.loading import Loaded, add_agent_arguments, load
from dkronpy.cluster.config.settings import Settings, changes, reloaded
from dkronpy.cluster.config.tokens import Scope, Token

__all__ = [
    "Address",
    "Backend",
    "ConfigError",
    "Group",
    "JobDirRemove",
    "Loaded",
    "LogFormat",
    "LogLevel",
    "Profile",
    "Scope",
    "Settings",
    "TakeOver",
    "Token",
    "add_agent_arguments",
    "changes",
    "load",
    "reloaded",
]
