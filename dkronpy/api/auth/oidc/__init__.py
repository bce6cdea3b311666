"""Signs users in, through an OpenID Connect provider or an authenticating proxy."""
