"""Only a window of a minute that nobody chose becomes the default."""

import pytest

from dkronpy.cluster.leader.former_windows import is_unchosen_minute
from dkronpy.core.model.job import Catchup, Edit, Job
from dkronpy.core.values.units import HOUR, MINUTE

ONE_MINUTE = {"catchup": Catchup(MINUTE)}


@pytest.mark.parametrize(
    ("revisions", "expected"),
    [
        ([{}, {"disabled": True}, ONE_MINUTE], True),
        ([{}, {"owner": "ops", **ONE_MINUTE}, {"owner": "dev", **ONE_MINUTE}], True),
        ([ONE_MINUTE], False),
        ([ONE_MINUTE, {"disabled": True, **ONE_MINUTE}], False),
        ([{}, ONE_MINUTE], False),
        ([{"catchup": Catchup(HOUR)}, {"owner": "ops", **ONE_MINUTE}], False),
        ([{"disabled": True}, {"created": 5, **ONE_MINUTE}], False),
    ],
)
def test_the_edits_show_whether_somebody_chose_it(revisions, expected):
    edits = [Edit(since, job=Job("job", since=since, **fields)) for since, fields in enumerate(revisions)]
    assert is_unchosen_minute(edits) is expected
