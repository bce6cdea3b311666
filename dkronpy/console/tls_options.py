"""The options for TLS with the server, with their environment variables. `dkron record` imports this at its start."""

TLS_FILE_VARIABLES = {
    "--ca-file": "DKRON_API_CA_FILE",
    "--cert-file": "DKRON_API_CERT_FILE",
    "--key-file": "DKRON_API_KEY_FILE",
}
