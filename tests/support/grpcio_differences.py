"""A plugin of pytest: with ACTCD_TEST_ENGINE=grpcio, it leaves out the tests of what docs/grpcio.md lists."""

import os

EXCLUDED = {
    "HTTP": (
        "test_a_node_does_not_change_the_program",
        "test_an_embedded_node_has_extensions[Node0]",
        "test_the_console_reads_other_members_by_the_same_rules",
        "test_the_overview_needs_no_login_at_the_other_member",
        "test_a_proxy_works_with_tls_on_both_sides",
        "test_json_requests_and_the_version_are_forwarded",
    ),
    "fairness": ("test_a_flood_does_not_cost_the_leadership[valid puts]",),
    "kinds of keys": (
        "test_certificates_as_in_the_documentation_of_kubernetes",
        "test_clients_read_from_a_member_whose_ec_key_is_not_for_signatures",
    ),
    "TLS settings": ("test_automatic_certificates_work_with_etcd", "test_every_listener_accepts_the_same_certificates"),
    "failed handshakes": (
        "test_a_replaced_certificate_is_used_for_the_next_connection",
        "test_commands_say_what_is_wrong_with_their_certificate",
        "test_errors_name_the_mistake_with_tls",
    ),
    "malformed requests": (
        "test_a_client_version_that_is_not_text_is_rejected",
        "test_messages_and_metadata_of_every_size_get_etcds_results",
    ),
}
"""Names of tests, with or without their parameters, by the row of the manual's table that explains their failure."""


def pytest_collection_modifyitems(config, items):
    if os.environ.get("ACTCD_TEST_ENGINE") == "grpcio":
        names = {name for row in EXCLUDED.values() for name in row}
        excluded = [item for item in items if names & {item.name, item.name.partition("[")[0]}]
        config.hook.pytest_deselected(items=excluded)
        items[:] = [item for item in items if item not in excluded]
