"""Tokens as other programs sign them."""

import jwt
from jwt.algorithms import HMACAlgorithm


def hmac_key(secret, algorithm="HS256"):
    """Return *secret* in a form that all versions of PyJWT take without a warning."""
    return jwt.PyJWK(HMACAlgorithm.to_jwk(secret, as_dict=True), algorithm)
