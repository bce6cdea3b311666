"""What a rollback to a backup does with agents that dial out."""

from dkronpy.core.model.nodes.enrolment import Authority, Enrolment, Revocation
from dkronpy.storage.backup.credentials import merge_credentials
from dkronpy.storage.catalog.keys import Keys, encode


def test_later_keys_secrets_and_revocations_stay() -> None:
    keys = Keys("dkron")
    saved = {keys.enrolment(name): encode(Enrolment("aa", "token", 1)) for name in ("stolen", "only-saved")}
    saved[keys.authority("agents")] = encode(Authority("former", "key"))
    current = {
        keys.authority("agents"): encode(Authority("replaced since", "key")),
        keys.enrolment("stolen"): encode(Enrolment("aa", "token", 1, secrets=("till",))),
        keys.revocation("stolen"): encode(Revocation(2, "ann")),
        keys.enrolment("new"): encode(Enrolment("bb", "token", 3)),
    }
    assert merge_credentials(keys, saved, current) == saved | current
