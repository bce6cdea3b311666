from .auth import ClientAuth

class OAuth2Client:
    def __init__(
        self,
        session: None,
        client_id: str,
        client_secret: str | None = None,
        token_endpoint_auth_method: str | None = None,
        *,
        scope: str = "",
        redirect_uri: str = "",
        code_challenge_method: str | None = None,
    ) -> None: ...
    def create_authorization_url(
        self, url: str, state: str, code_verifier: str, *, nonce: str, prompt: str | None
    ) -> tuple[str, str]: ...
    def client_auth(self, auth_method: str) -> ClientAuth: ...
    token_endpoint_auth_method: str
