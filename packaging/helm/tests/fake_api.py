"""A stand-in for the API server of Kubernetes, for Helm's `lookup` and the scripts of the hooks."""

import json
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

# Helm asks for these lists before it looks up an object.
KINDS = {"/api/v1": ["Pod", "Service"], "/apis/apps/v1": ["StatefulSet"]}


class FakeApi(HTTPServer):
    """Stores the objects of one namespace, by their resource and name, as in `pods/db-0`."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, Any] = {}
        # The rules of the caller's Role, or None for an administrator.
        self.rules: list[Any] | None = None
        # The statuses with which the next requests fail.
        self.failures: list[int] = []

        certificate, key = directory / "ca.crt", directory / "key"
        command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=api".split()
        command += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(key)]
        subprocess.run([*command, "-out", certificate], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.socket = context.wrap_socket(self.socket, server_side=True)

        (directory / "token").write_text("token")
        cluster = {"server": f"https://127.0.0.1:{self.server_port}"}
        cluster["certificate-authority"] = str(certificate)
        self.kubeconfig = directory / "kubeconfig"
        config = {
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": "token"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }
        self.kubeconfig.write_text(json.dumps(config))
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def allows(self, verb: str, resource: str, name: str) -> bool:
        return self.rules is None or any(
            verb in rule["verbs"] and name in rule.get("resourceNames", [name])
            for rule in self.rules
            if resource in rule["resources"]
        )

    def respond(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        if path in KINDS:
            kinds = KINDS[path]
            resources = [{"name": f"{k.lower()}s", "kind": k, "namespaced": True} for k in kinds]
            return 200, {"kind": "APIResourceList", "resources": resources}
        if self.failures:
            return self.failures.pop(0), {}
        resource, _, name = path.partition("/namespaces/prod/")[2].partition("/")
        verb = {"GET": "get", "POST": "create", "PUT": "update"}[method]
        if not self.allows(verb, resource, name):
            return 403, {}
        key = f"{resource}/{name or body['metadata']['name']}"
        if verb == "create":
            if key in self.objects:
                return 409, {}
        elif key not in self.objects:
            return 404, {}
        if body:
            self.objects[key] = body
        return 201 if verb == "create" else 200, self.objects[key]


class Handler(BaseHTTPRequestHandler):
    server: FakeApi

    def do_GET(self) -> None:
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = self.path.partition("?")[0]
        status, body = self.server.respond(self.command, path, json.loads(sent or "null"))
        text = json.dumps(body, separators=(",", ":")).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_POST = do_PUT = do_GET

    def log_message(self, format: str, *args: Any) -> None:
        pass
