"""What generators of clients make of openapi.yaml."""

from tests.support.operations import specification


def find_defaults(schema):
    if isinstance(schema, dict):
        yield from (name for name, field in schema.get("properties", {}).items() if "default" in field)
        schema = [*schema.values()]
    for part in schema if isinstance(schema, list) else ():
        yield from find_defaults(part)


def test_no_named_schema_has_a_default_for_which_openapi_typescript_would_require_the_field():
    assert [*find_defaults(specification()["components"]["schemas"])] == []
