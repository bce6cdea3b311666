"""Signs people in: at an OpenID Connect provider, or at a proxy that has done so."""
