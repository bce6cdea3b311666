"""Shows how a value from each source is put into each place."""

from markup import table

from dkronpy.core.values.places import TABLE, Source


def render() -> str:
    rows = [(place.value, *(rules[source].summary for source in Source)) for place, rules in TABLE.items()]
    return table(("Place", *(source.value for source in Source)), rows)
