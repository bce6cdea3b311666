"""The HTTP API of a server, with one module per resource. `dkronpy.api.app.application` puts them together."""
