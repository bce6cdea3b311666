"""Finds what a user meant by an unknown command or option: a typo, or a word of kubectl, docker, systemctl or cron."""

from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Final

_ADVICE: Final = {
    "acl": """roles and tokens take its place (docs/guides/teams.md):
  acl policy apply              dkron import acl FILE, or dkron role create
  acl policy list|info|delete   dkron role list|show|delete
  acl token create              dkron token create NAME --role ROLE
  acl token list|info           dkron token list
  acl bootstrap                 dkron agent --http-token-file FILE, with a write token in it""",
    "login|logout|auth|context|config use-context|--token": "commands read DKRON_API_URL and DKRON_API_TOKEN, and "
    "`dkron whoami` checks them. On a server that `dkron service install` has set up, use sudo",
    "server|serve|daemon|up|init|install|cluster init|--server": "`dkron agent --server` runs a server, and "
    "`dkron service install --server` installs one",
    "join|cluster join|cluster add|node add|node join": "`dkron cluster join-command` prints the line that adds a node",
    "start|stop|restart|reload|daemon-reload|service start|service stop|service restart|service status": "systemctl "
    "does that for an installed node. For a job, see dkron job --help",
    "status|info|health|leader|cluster-info": "`dkron status` shows the cluster, and `dkron job show JOB` a job",
    **{verb: f"to begin one: `dkron job {verb} JOB`" for verb in ("trigger", "backfill", "silence")},
    "job stop|job cancel": "`dkron job disable` stops its schedule, and `dkron job kill` ends its runs",
    "node rm|node remove|node delete": "`dkron cluster remove` removes a node that is gone for good",
    "get|-l|list-timers|cronjob|cronjobs": "the subject comes first, as in `dkron job list` and `dkron node list`",
    "ps|runs|history|job history|job executions|job runs": "`dkron execution list` shows runs, also of one --job",
    "diff|plan|validate|lint": "`dkron apply --dry-run` shows what files would change; --check only checks them",
    "node show|node describe|node inspect|cluster members": "`dkron node list` shows the nodes with their tags",
    "crontab|cron": "`dkron import crontab` turns a crontab into jobs",
    "-e|job edit": "`dkron job edit JOB` opens the job in an editor, or changes any field with --set FIELD=VALUE",
    "job run --at|job run --in": "`dkron job trigger JOB --at TIME` runs a job later",
    "job create --url": "a job calls a URL with --executor http --option method=GET --option url=URL",
    "config view|config show|config get|config set": "for the cluster's settings, see dkron settings --help",
    "ui|dashboard": "every server has the dashboard, at the address that `dkron status` shows",
}
"""Advice by the words after `dkron`. That for an existing command is given for words that it doesn't know."""
COMMANDS_BY_PAGE: Final = {
    "guides/schedule": "schedule|calendar|job next",
    "guides/retries-and-overlap": "group",
    "guides/fleet": "exec",
    "guides/chains": "job graph",
    "guides/triggers": "trigger|link|job run|job trigger",
    "guides/backfill": "backfill|job backfill|job rerun",
    "guides/jobs-in-git": "apply|job apply|job export|job schema",
    "guides/preview-changes": "whatif",
    "guides/external-jobs": "record|job ping",
    "guides/alerts": "channel|channel set|notification",
    "guides/silences": "silence|job silence|job ack|node silence|channel silence",
    "guides/assistants": "mcp",
    "guides/secrets": "secret|secret set",
    "guides/teams": "role|role create|token|token create",
    "guides/single-sign-on": "session",
    "guides/systemd": "service|service install",
    "guides/high-availability": "cluster|cluster join-command|drill",
    "guides/recover": "cluster recover|cluster remove",
    "guides/maintenance": "node|node drain|pause|keyring",
    "guides/back-up": "backup|restore",
    "guides/upgrade": "replay",
    "guides/standby": "standby|standby promote",
    "guides/troubleshoot-jobs": "execution|job explain",
    "guides/troubleshoot-cluster": "status",
    "guides/from-cron": "import crontab",
    "guides/from-systemd": "import systemd",
    "guides/from-kubernetes": "import kubernetes",
    "guides/from-dkron": "import dkron",
    "guides/from-dsari": "import dsari|config",
    "guides/from-nrpe": "import nrpe",
    "reference/job-fields": "job|job create|job edit",
    "reference/imports": "import",
    "reference/dkron-compatibility": "import acl",
    "reference/schedules": "schedule preview|calendar set",
    "reference/shadows": "compare|cut-over|give-back|job shadow",
    "reference/executors": "executor",
    "reference/settings": "agent",
}
"""The pages of the manual, each with the commands whose help names it."""
_SYNONYMS: Final = (
    "list ls get ps list-peers",
    "show get describe inspect info view cat status",
    "create add new set",
    "edit update change modify patch set",
    "delete rm del remove revoke",
    "run start exec execute",
    "rerun retry restart",
    "kill stop abort cancel",
    "logs log output tail follow attach",
    "disable pause suspend mask",
    "enable unpause resume unmask",
    "rename mv move",
    "silence mute snooze",
    "drain cordon",
    "undrain uncordon",
    "crontab cron",
    "kubernetes k8s",
    "watch top",
    "activity events audit",
    "--format -o --output --json",
    "--api --server --url --address -H",
    "--schedule --cron",
    "--timezone --tz",
    "--command --cmd",
    "--env -e",
    "--tag -l --label --selector",
    "--limit --count -n --tail",
    "--yes -y",
)
_DESTRUCTIVE_WORDS: Final = {
    *("delete", "remove", "remove-peer", "revoke", "end", "cancel", "kill", "leave", "drill", "drain", "pause"),
    *("restore", "recover", "promote", "uninstall", "--delete", "--prune", "--force", "--overwrite", "--forget"),
}
"""A similar spelling is not enough to suggest one of these."""


def find_page(command: str) -> str:
    """Return the path of the page that explains a command such as `dkron job run`, or an empty string."""
    words = command.removeprefix("dkron ")
    return next((f"docs/{page}.md" for page, names in COMMANDS_BY_PAGE.items() if words in names.split("|")), "")


def find_advice(command: str) -> str:
    return next((text for guesses, text in _ADVICE.items() if command.removeprefix("dkron ") in guesses.split("|")), "")


def find_commands(word: str, commands: Mapping[str, Collection[str]]) -> list[str]:
    """Return the commands that the word may mean. `commands` has the subcommands of each."""
    if word.endswith("s") and "list" in commands.get(word[:-1], ()):
        return [f"{word[:-1]} list"]
    if "job" not in commands:
        return find_synonyms(word, commands) or find_typo(word, commands)
    # A verb without a subject is most likely about a job.
    of_jobs = [f"job {name}" for name in find_synonyms(word, commands["job"])]
    own = [name for name in find_synonyms(word, commands) if name not in _DESTRUCTIVE_WORDS]
    others = [f"{group} {name}" for group in commands for name in find_synonyms(word, commands[group])]
    return of_jobs + own or others or find_typo(word, commands)


def find_synonyms(word: str, known: Collection[str]) -> list[str]:
    synonyms = {each for line in _SYNONYMS if word in line.split() for each in line.split()}
    return [word] if word in known else [name for name in known if name in synonyms]


def find_typo(word: str, known: Collection[str]) -> list[str]:
    """Return the name with the closest spelling, if any. It must begin alike, or `unshadow` would suggest `shadow`."""
    word = word.lstrip("-").lower()
    names = {name.lstrip("-"): name for name in known if name not in _DESTRUCTIVE_WORDS}
    return [names[name] for name in get_close_matches(word, [name for name in names if name[0] == word[:1]], 1, 0.75)]
