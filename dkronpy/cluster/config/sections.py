"""Declares the settings for notifications and for signing in, as base classes of `Settings`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Network, IPv6Network
from typing import Annotated
from urllib.parse import urlsplit

from dkronpy.cluster.config import values
from dkronpy.cluster.config.keys import SettingGroup, SettingInfo, ValueKind
from dkronpy.cluster.config.model import (
    Parser,
    SettingsModel,
)
from dkronpy.cluster.config.values import OptionalPath
from dkronpy.core.values.units import HOUR, MINUTE, DurationNs

# ---- The settings of notifications and reports. All of them are part of `Settings`.

SMTP_PORT = 25
_notification_info = partial(SettingInfo, SettingGroup.NOTIFICATIONS, reloadable=True)


def _port_or_default(port: int) -> int:
    return port or SMTP_PORT


@dataclass(frozen=True, kw_only=True, init=False)
class NotificationSettings(SettingsModel):
    """The settings of notifications and of reports after executions. Most come from Dkron, and have Dkron's names."""

    notify_after: Annotated[
        DurationNs,
        values.duration(0),
        SettingInfo(
            SettingGroup.NOTIFICATIONS,
            "DURATION",
            "how long to wait after a failure for others, so that one message can report them together",
        ),
    ] = MINUTE
    public_url: Annotated[
        str,
        values.web_address,
        _notification_info("URL", "where users reach the dashboard, without its /ui/; notifications link to it"),
    ] = ""
    heartbeat_url: Annotated[
        str,
        values.secret_url,
        SettingInfo(
            SettingGroup.NOTIFICATIONS,
            "URL",
            "a monitor's URL that the leader calls each minute while the cluster schedules; set it on every server, in "
            "the environment or a file",
        ),
    ] = field(default="", repr=False)

    mail_host: Annotated[
        str,
        _notification_info(
            "HOST",
            "the mail server for Dkron's reports: every run of a job with owner_email is mailed, unless the job "
            "names its channels. Notifications don't need it",
        ),
    ] = ""
    mail_port: Annotated[
        int,
        values.integer(0, 65535),
        Parser(_port_or_default),
        _notification_info("PORT", "the port of the mail server; 0 means 25"),
    ] = SMTP_PORT
    mail_username: Annotated[str, _notification_info("NAME", "the user of the mail server, if it needs one")] = ""
    mail_password: Annotated[
        str,
        _notification_info(
            "PASSWORD", "that user's password; set it in the environment or a file, not in a flag", kind=ValueKind.EXACT
        ),
    ] = field(default="", repr=False)
    mail_from: Annotated[str, _notification_info("ADDRESS", "the sender of this server's mail", "dkron@HOST")] = ""
    mail_helo: Annotated[
        str,
        values.helo,
        _notification_info(
            "NAME", "the name with which this server greets mail servers", "its full name, or else its address"
        ),
    ] = ""
    mail_subject_prefix: Annotated[
        str, _notification_info("TEXT", "how the subject of a report by mail begins", kind=ValueKind.EXACT)
    ] = "[Dkron]"
    mail_payload: Annotated[
        str,
        values.template,
        _notification_info("TEMPLATE", "the text of a report by mail", "the output", kind=ValueKind.TEXT),
    ] = ""

    webhook_endpoint: Annotated[
        str,
        values.secret_url,
        _notification_info("URL", "where to POST a report after each execution", legacy_name="webhook-url"),
    ] = field(default="", repr=False)
    webhook_payload: Annotated[
        str,
        values.template,
        _notification_info("TEMPLATE", "the body of that request; without one, nothing is sent", kind=ValueKind.TEXT),
    ] = field(default="", repr=False)
    webhook_headers: Annotated[
        tuple[tuple[str, str], ...],
        values.headers,
        _notification_info(
            "NAME:VALUE", "a header of that request; repeatable", legacy_name="webhook-header", kind=ValueKind.HEADERS
        ),
    ] = field(default=(), repr=False)
    pre_webhook_endpoint: Annotated[
        str,
        values.secret_url,
        _notification_info("URL", "where to POST a report when an execution starts", legacy_name="pre-webhook-url"),
    ] = field(default="", repr=False)
    pre_webhook_payload: Annotated[
        str,
        values.template,
        _notification_info("TEMPLATE", "the body of that request; without one, nothing is sent", kind=ValueKind.TEXT),
    ] = field(default="", repr=False)
    pre_webhook_headers: Annotated[
        tuple[tuple[str, str], ...],
        values.headers,
        _notification_info(
            "NAME:VALUE",
            "a header of that request; repeatable",
            legacy_name="pre-webhook-header",
            kind=ValueKind.HEADERS,
        ),
    ] = field(default=(), repr=False)
    cronitor_endpoint: Annotated[
        str,
        values.secret_url,
        _notification_info("URL", "tell Cronitor at this address when an execution starts and ends"),
    ] = field(default="", repr=False)


# ---- The settings for signing in: by OpenID Connect, or at a proxy in front of the servers.

_sign_in_info = partial(SettingInfo, SettingGroup.SIGN_IN, reloadable=True)


@dataclass(frozen=True, kw_only=True, init=False)
class SignInSettings(SettingsModel):
    """Who may sign in to the servers, and how. Each server needs the same values."""

    oidc_issuer: Annotated[
        str,
        values.issuer,
        _sign_in_info("URL", "let users sign in at this OpenID Connect provider, and require it for HTTP requests"),
    ] = ""
    oidc_name: Annotated[str, _sign_in_info("NAME", "what the dashboard calls the provider", "the issuer's host")] = ""
    oidc_client_id: Annotated[str, _sign_in_info("ID", "the name of this cluster at the provider")] = ""
    oidc_client_secret: Annotated[
        str,
        _sign_in_info(
            "SECRET",
            "the cluster's secret there, if it has one; set it in the environment or a file, not in a flag",
            kind=ValueKind.EXACT,
        ),
    ] = field(default="", repr=False)
    oidc_client_secret_file: Annotated[
        OptionalPath, _sign_in_info("FILE", "a file with that secret, read for each sign-in")
    ] = None
    oidc_scopes: Annotated[
        tuple[str, ...],
        _sign_in_info("SCOPE", "a scope to ask for; repeatable; some providers need groups", "openid,profile,email"),
    ] = ("openid", "profile", "email")
    oidc_groups_claim: Annotated[str, _sign_in_info("CLAIM", "where the provider says in which groups somebody is")] = (
        "groups"
    )
    oidc_name_claim: Annotated[
        str,
        _sign_in_info(
            "CLAIM",
            "the name under which changes are recorded; users must not be able to choose it freely",
            "preferred_username, or else email",
        ),
    ] = ""
    oidc_ca_file: Annotated[
        OptionalPath, _sign_in_info("FILE", "the CA to trust for TLS to the provider; none means the system's CAs")
    ] = None

    auth_proxy_header: Annotated[
        str,
        values.header_name,
        _sign_in_info("NAME", "the header in which a proxy that signs users in names them, such as Remote-User"),
    ] = ""
    auth_proxy_groups_header: Annotated[
        str, values.header_name, _sign_in_info("NAME", "the header in which it names their groups, separated by commas")
    ] = ""
    auth_proxy_from: Annotated[
        tuple[IPv4Network | IPv6Network, ...],
        values.networks,
        _sign_in_info("ADDR", "an address or network of that proxy; repeatable; these headers count from nowhere else"),
    ] = ()

    sign_in_admins: Annotated[
        tuple[str, ...],
        _sign_in_info("GROUP", "a group whose members have the role admin, or user:NAME for one user; repeatable"),
    ] = ()
    session_lifetime: Annotated[
        DurationNs,
        values.duration(MINUTE),
        _sign_in_info("DURATION", "how long a sign-in by OpenID Connect lasts"),
    ] = 12 * HOUR

    @property
    def has_sign_in(self) -> bool:
        """Whether users can sign in, in which case anonymous requests are rejected."""
        return bool(self.oidc_issuer or self.auth_proxy_header)

    @property
    def provider_name(self) -> str:
        return self.oidc_name or urlsplit(self.oidc_issuer).hostname or ""

    @property
    def name_claims(self) -> tuple[str, ...]:
        """The OpenID Connect claims that may hold a user's name, in order of preference."""
        return (self.oidc_name_claim,) if self.oidc_name_claim else ("preferred_username", "email")

    def sign_in_conflicts(self) -> Iterator[str]:
        """Yield a problem for each set of these settings that don't work together."""
        if self.oidc_issuer and not self.oidc_client_id:
            yield f"oidc-issuer {self.oidc_issuer}: add oidc-client-id, which the provider gives you"
        if self.oidc_client_id and not self.oidc_issuer:
            yield f"oidc-client-id {self.oidc_client_id}: add oidc-issuer, the provider's URL"
        if self.oidc_client_secret and self.oidc_client_secret_file:
            yield "oidc-client-secret and oidc-client-secret-file: set only one of them"
        if self.auth_proxy_header and not self.auth_proxy_from:
            yield (
                f"auth-proxy-header {self.auth_proxy_header}: add auth-proxy-from with the proxy's address, because "
                "anybody else could send this header, too"
            )
        if (self.auth_proxy_from or self.auth_proxy_groups_header) and not self.auth_proxy_header:
            yield (
                "auth-proxy-from and auth-proxy-groups-header: add auth-proxy-header, or remove them; a proxy that "
                "signs nobody in belongs in trusted-proxies"
            )
