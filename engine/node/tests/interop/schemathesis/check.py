"""Runs schemathesis against the node at the given URL, with the document that the node serves."""

import sys

import schemathesis
from schemathesis.cli import schemathesis as command

url = sys.argv[1]
CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
    "negative_data_rejection",
    "unsupported_method",
]


@schemathesis.hook
def before_call(_context, case, _arguments):
    """Shortens each valid wait, because nothing would end it early."""
    wait = str((case.query or {}).get("wait_ms"))
    if wait.isascii() and wait.isdigit() and int(wait) <= 300_000:
        case.query["wait_ms"] = int(wait) % 10


# A watch is left out, because its response never ends.
command(
    ["run", f"{url}/v1/openapi.yaml", f"--url={url}", "--seed=1", "--max-examples=50", "--no-color"]
    + [f"--checks={','.join(CHECKS)}", "--exclude-operation-id=watch", "--generation-database=none"]
    # The generator discards many of its own keys and ETags, which says nothing about the server.
    + ["--suppress-health-check=filter_too_much"]
)
