"""How calls were served."""


def is_read(answer):
    """It did not run as a transaction."""
    return "maroon-tx-id" not in answer.headers
