"""A plugin of pytest: with ACTCD_TEST_ENGINE=grpcio, it leaves out the tests of what docs/grpcio.md lists."""

import os

EXCLUDED = {"malformed requests": ("test_messages_and_metadata_of_every_size_get_etcds_results",)}
"""Names of tests, with or without their parameters, by the row of the manual's table that explains their failure."""


def pytest_collection_modifyitems(config, items):
    if os.environ.get("ACTCD_TEST_ENGINE") == "grpcio":
        names = {name for row in EXCLUDED.values() for name in row}
        excluded = [item for item in items if names & {item.name, item.name.partition("[")[0]}]
        config.hook.pytest_deselected(items=excluded)
        items[:] = [item for item in items if item not in excluded]
