"""Calls the HTTP API of the nodes in QUORATE_URLS, as the USER:PASSWORD in QUORATE_LOGIN."""

import json
import os
import time
from base64 import b64encode
from http.client import HTTPException
from ssl import SSLCertVerificationError
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import Request, urlopen
from uuid import uuid4

URLS = os.environ.get("QUORATE_URLS", "http://127.0.0.1:9142").split(",")
LOGIN = os.environ.get("QUORATE_LOGIN")
TRANSIENT = {"unavailable", "too_many_requests", "outcome_unknown"}


class Problem(Exception):
    """An error. Nothing was stored, unless the code is outcome_unknown."""

    def __init__(self, code, detail):
        super().__init__(f"{code}: {detail}")
        self.code = code


def send(method, path, body=None, headers=(), timeout=15, **query):
    """Sends one request. If a node fails, the next request goes to another one."""
    request = Request(f"{URLS[0]}/v1/{quote(path)}?{urlencode(query)}", body, dict(headers), method=method)
    if LOGIN:
        request.add_header("Authorization", "Basic " + b64encode(LOGIN.encode()).decode())
    try:
        return urlopen(request, timeout=timeout)
    except (OSError, HTTPException) as error:
        if isinstance(error, HTTPError) and error.headers["Content-Type"] == "application/problem+json":
            fields = json.load(error)
            problem = Problem(fields["code"], fields["detail"])
        elif isinstance(getattr(error, "reason", None), SSLCertVerificationError):
            problem = Problem("untrusted", f"{error.reason}. Name the quorum's CA in SSL_CERT_FILE")
        elif isinstance(error, HTTPError) and error.code < 500:
            problem = Problem("invalid", error)
        else:
            was_not_sent = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
            problem = Problem("unavailable" if was_not_sent else "outcome_unknown", error)
    if problem.code in TRANSIENT:
        URLS.append(URLS.pop(0))
    raise problem


def repeat(method, path, body=None, headers=(), **query):
    """Sends a request until the quorum decides it. Use it only for requests that are safe to repeat."""
    may_be_stored = False
    for _ in range(100):
        try:
            return send(method, path, body, headers, **query)
        except Problem as problem:
            if problem.code not in TRANSIENT:
                if may_be_stored and method != "GET":
                    raise Problem("outcome_unknown", f"an earlier attempt may be stored: {problem}") from problem
                raise
            may_be_stored |= problem.code == "outcome_unknown"
            last = problem
        time.sleep(0.2)
    raise Problem("outcome_unknown" if may_be_stored else last.code, last)


def get(key):
    """Returns the value and the ETag of a key, or None twice."""
    try:
        response = repeat("GET", "keys/" + key)
    except Problem as problem:
        if problem.code == "absent":
            return None, None
        raise
    return response.read(), response.headers["ETag"]


def put_if_unchanged(key, value, etag):
    """Stores the value if the key still has the ETag, or for None is absent. Returns whether it did.

    A retry would create the key again if another program has deleted it meanwhile."""
    condition = {"If-Match": etag} if etag else {"If-None-Match": "*"}
    try:
        repeat("PUT", "keys/" + key, value, {**condition, "Idempotency-Key": str(uuid4())})
    except Problem as problem:
        if problem.code == "condition_failed":
            return False
        raise
    return True
