"""The kinds of channels, and what users enter for each.

Secrets, the options of `dkron channel set`, what commands show and the dashboard's form follow from `KINDS`. Each kind
also has a field in `Channel`, which checks and stores the values, and a module in `notify/kinds`, which delivers.

Commands load this module when they start, so it only uses the standard library."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, Literal, NamedTuple
from urllib.parse import urlsplit


class ChannelInput(NamedTuple):
    """Something that users enter. `path` is its field in a channel, `flag` and `metavar` are for the command line."""

    path: str
    label: str
    flag: str
    metavar: str | None
    help: str = ""
    type: Literal["text", "url", "number", "choice", "items", "lines", "pairs", "notifier", "options"] = "text"
    """`items` is a list of texts, `lines` a longer text, and `pairs` are texts by name. `options` are those of the
    `notifier`, which says which of them are secret."""
    choices: Mapping[str, str] = {}
    """The label of each choice."""
    default: str = ""
    """What applies without a value, in words."""
    secret: bool = False

    def value_in(self, channel: Mapping[str, Any]) -> Any:
        """Return the value in a channel's JSON; None if it has none."""
        outer, _, field = self.path.partition(".")
        value = channel.get(outer)
        return value.get(field) if field and value is not None else value


class ChannelKind(NamedTuple):
    """A kind of channel. Its first input says where messages go, and every channel of the kind has it. Secrets are only
    kept while the channel's server stays the same."""

    title: str
    inputs: tuple[ChannelInput, ...]
    target: Callable[[Any], str] = str
    """Returns what everybody may see of the first input. If that is secret, the result is stored in its place, and
    must be its own target."""
    server: Callable[[Mapping[str, Any]], str] | None = None
    """Returns who gets the secrets of a channel, from its JSON without them. None: its target."""
    offer: str = ""
    """How the form offers the kind, if its title says too little."""
    keeps_incidents: bool = False
    """Whether the service keeps an incident open for each job, until it is told that it is over."""
    notice: str = ""
    """A warning for everybody who has such a channel, also through Apprise."""


def _origin(url: str) -> str:
    """Return the scheme, the host and the port of a URL."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2].lower()}"


def _scheme(url: str) -> str:
    """Return only the scheme of a URL whose host may be a token."""
    return f"{url.partition('://')[0]}://"


def _mail_server(channel: Mapping[str, Any]) -> str:
    host, port, encryption = (channel["mail"][field] for field in ("host", "port", "encryption"))
    server = f"{host.lower() or 'the mail server of the settings'}{f':{port}' if port else ''}"
    return f"{server} without encryption" if encryption == "none" else server


def _notifier_with_options(channel: Mapping[str, Any]) -> str:
    """Any option may say where the secrets go."""
    options = (f"{name}={text}" for name, text in sorted(channel["notifier_config"].items()))
    return " ".join((channel["notifier"], *options))


def _by_url(name: str, title: str, help: str, *, keeps_incidents: bool = False) -> ChannelKind:
    """Return a kind that needs only a URL."""
    url = ChannelInput(name, "URL", f"--{name}", "URL", help, "url", secret=True)
    return ChannelKind(title, (url,), _origin, keeps_incidents=keeps_incidents)


def _by_key(
    name: str,
    title: str,
    label: str,
    help: str,
    *,
    servers: str = "us, eu or a URL",
    usual: str = "us",
    notice: str = "",
) -> ChannelKind:
    """Return the kind of a paging service. `servers` says which it has, and `usual` is the default one."""
    inputs = (
        ChannelInput(f"{name}.key", label, f"--{name}", "KEY", help, secret=True),
        ChannelInput(f"{name}.server", "Server", f"--{name}-server", "SERVER", servers, default=usual),
    )

    def target(_key: str) -> str:
        return title

    def server(channel: Mapping[str, Any]) -> str:
        return channel[name]["server"] or usual

    return ChannelKind(title, inputs, target, server, keeps_incidents=True, notice=notice)


JSM_SERVER: Final = "https://api.atlassian.com/jsm/ops/integration"
_OF_SETTINGS: Final = "that of the servers' settings"
_ENCRYPTIONS: Final = {"auto": "automatic", "starttls": "STARTTLS", "tls": "TLS", "none": "none"}

KINDS: Final[Mapping[str, ChannelKind]] = {
    "mail": ChannelKind(
        "Mail",
        (
            ChannelInput("mail.to", "Receivers", "--mail", "ADDRESS", "mail to these addresses", "items"),
            ChannelInput("mail.host", "Mail server", "--host", "HOST", default=_OF_SETTINGS),
            ChannelInput("mail.port", "Port", "--port", "PORT", "0 is the usual port for the encryption", "number"),
            ChannelInput("mail.encryption", "Encryption", "--encryption", None, type="choice", choices=_ENCRYPTIONS),
            ChannelInput("mail.sender", "Sender", "--sender", "ADDRESS", default=_OF_SETTINGS),
            ChannelInput("mail.username", "User", "--username", "NAME"),
            ChannelInput("mail.password", "Password", "--password", "PASSWORD", secret=True),
        ),
        target=", ".join,
        server=_mail_server,
    ),
    "slack": _by_url("slack", "Slack", "an incoming web hook of Slack"),
    "teams": _by_url("teams", "Teams", "the web hook of a workflow in Microsoft Teams"),
    "mattermost": _by_url("mattermost", "Mattermost", "an incoming web hook of Mattermost"),
    "discord": _by_url("discord", "Discord", "a web hook of Discord"),
    "ntfy": ChannelKind(
        "ntfy",
        (
            ChannelInput(
                "ntfy.url", "URL", "--ntfy", "URL", "a topic of ntfy, such as https://ntfy.sh/TOPIC", "url", secret=True
            ),
            ChannelInput("ntfy.token", "Access token", "--ntfy-token", "TOKEN", "for a protected topic", secret=True),
        ),
        target=_origin,
    ),
    "pagerduty": _by_key("pagerduty", "PagerDuty", "Integration key", "an Events API v2 integration of PagerDuty"),
    "jsm": _by_key(
        "jsm", "Jira Service Management", "API key", "an API integration of Jira Service Management",
        servers="a URL", usual=JSM_SERVER,
    ),
    "opsgenie": _by_key(
        "opsgenie", "Opsgenie", "API key", "an API integration of Opsgenie",
        notice="Opsgenie's API ends on 5 April 2027: switch to its successor, Jira Service Management (jsm)",
    ),
    "alertmanager": _by_url(
        "alertmanager", "Alertmanager", "an Alertmanager, such as http://alertmanager:9093", keeps_incidents=True
    ),
    "webhook": ChannelKind(
        "Web hook",
        (
            ChannelInput(
                "webhook.url", "URL", "--webhook", "URL",
                "an HTTP request to this URL, of which only the server is shown", "url", secret=True,
            ),
            ChannelInput("webhook.method", "Method", "--method", "METHOD", default="POST"),
            ChannelInput("webhook.headers", "Headers", "--header", "'NAME: VALUE'", type="pairs", secret=True),
            ChannelInput(
                "webhook.body", "Body", "--body", "TEMPLATE", "a template", "lines",
                default="a JSON object with everything that the message says",
            ),
        ),
        target=_origin,
    ),
    "apprise": ChannelKind(
        "Apprise",
        (
            ChannelInput(
                "apprise", "URL", "--apprise", "URL",
                "a service that Apprise knows, such as tgram://TOKEN/CHAT", "url", secret=True,
            ),
        ),
        target=_scheme,
        offer="Other services",
    ),
    "notifier": ChannelKind(
        "Notifier",
        (
            ChannelInput(
                "notifier", "Notifier", "--notifier", "NAME", "a notifier of a package that all servers have",
                "notifier",
            ),
            ChannelInput(
                "notifier_config", "Options", "--option", "NAME=VALUE", "a new notifier needs all its options",
                "options",
            ),
        ),
        server=_notifier_with_options,
        offer="A notifier of a package",
    ),
}  # fmt: skip
"""By the name of the kind's field in `Channel`."""
