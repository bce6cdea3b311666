from __future__ import annotations

import random

from dkronpy.cluster.config.settings import MIN_LOST_AFTER
from dkronpy.cluster.election.claims import LONGEST_FRESH, SPREAD, Claims
from dkronpy.core.model.nodes.order import START_LEASE
from dkronpy.core.model.records import LEASE
from dkronpy.core.values.units import SECOND


def test_an_election_permits_one_claim() -> None:
    claims = Claims(0, random.Random(1))
    assert not claims.due(1, None)
    assert claims.due(1, 7)
    claims.claimed(1, 7)
    assert not claims.due(2, 7)
    assert claims.due(2, 8)


def test_an_expired_lease_permits_a_claim_without_an_election() -> None:
    claims = Claims(0, random.Random(1))
    assert not claims.due(LEASE, None)
    assert claims.due(LEASE + SPREAD, None)
    claims.saw(LEASE)
    assert not claims.due(2 * LEASE, None)
    claims.claimed(2 * LEASE, None)
    assert not claims.due(3 * LEASE - 0.1, None)


def test_a_failed_claim_can_be_repeated_in_the_same_election() -> None:
    claims = Claims(0, random.Random(1))
    claims.claimed(1, 7)
    claims.permit_again()
    assert claims.due(2, 7)
    assert not claims.due(2, None)
    claims.claimed(2, 7)
    assert not claims.due(3, 7)


def test_an_attempted_claim_does_not_count_as_a_leader() -> None:
    claims = Claims(0.0, random.Random(1))
    claims.claimed(LEASE + 1, None)
    assert not claims.follows(LEASE + 1)
    claims.saw(LEASE + 2)
    assert claims.follows(LEASE + 2)


def test_a_change_of_leaders_does_not_stretch_the_lease() -> None:
    claims = Claims(0.0, random.Random(1))
    claims.renewed(1, epoch=1)
    claims.renewed(7, epoch=2)
    assert claims.due(7 + LEASE + SPREAD, None)
    claims.renewed(9, epoch=2)
    assert not claims.due(9 + LEASE + SPREAD, None)


def test_a_deposed_leaders_orders_expire_before_a_run_counts_as_lost() -> None:
    assert LONGEST_FRESH * SECOND + START_LEASE < MIN_LOST_AFTER
