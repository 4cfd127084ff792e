"""Keys with which tests sign and verify tokens, as other programs would."""

import jwt
from jwt.algorithms import HMACAlgorithm


def hmac_key(secret, algorithm="HS256"):
    """Return *secret* in a form that all versions of PyJWT take without a warning."""
    return jwt.PyJWK(HMACAlgorithm.to_jwk(secret, as_dict=True), algorithm)
