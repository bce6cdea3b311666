"""A server learns at once of the output that another server writes."""

import asyncio

from dkronpy.storage.catalog import output_feed
from dkronpy.storage.catalog.output_feed import OutputFeed
from dkronpy.util.tasks import cancel_and_wait
from tests.integration.storage.history.conftest import T0, piece, ran


async def test_output_that_bypasses_the_feed_wakes_its_followers(history, monkeypatch) -> None:
    monkeypatch.setattr(output_feed, "POLL_INTERVAL_SECONDS", 0.01)
    feed, run = OutputFeed(), ran("a", T0)
    polling = asyncio.create_task(feed.poll(history))
    with feed.follow(run.key) as grown, feed.follow(ran("quiet", T0).key) as quiet:
        for offset in range(3):
            await history.write_output(piece(run, offset, b"x"))
            await asyncio.wait_for(grown.wait(), 30)
            grown.clear()
        assert not quiet.is_set()
    await cancel_and_wait(polling)
