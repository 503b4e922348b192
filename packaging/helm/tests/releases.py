"""Helm releases of both servers, operated with the commands of docs/deploy/helm.md."""

import base64
import json
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
QUORATE = str(ROOT / "target/dist/quorate")
ETCDCTL = str(ROOT / "target/tmp/judges/etcdctl")
WAIT_SECONDS = 240

# All pods share one small node.
TEST_VALUES = ["antiAffinity=false", "rollout.image=tools:local", "resources.requests.cpu=10m"]
TEST_VALUES += ["resources.requests.memory=64Mi"]


def attempt(*command: str, seconds: float = 900, stdin: str = "") -> subprocess.CompletedProcess[str]:
    limited = ["timeout", str(seconds), *command]
    return subprocess.run(limited, input=stdin, capture_output=True, text=True, check=False)


def run(*command: str, stdin: str = "") -> str:
    done = attempt(*command, stdin=stdin)
    assert done.returncode == 0, f"{' '.join(command)} failed: {done.stdout}{done.stderr}"
    return done.stdout


def wait_until(what: str, is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not is_done():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(1)


def current_time() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Release(ABC):
    """A release named `db` in a namespace of its own."""

    chart: str
    peer_port: int

    def __init__(self, namespace: str) -> None:
        self.has_certificates = False
        # A copy of the quorum's secret, with which the clients of `quorate` log in.
        self.secret: Path | None = None
        self.namespace = namespace
        self.chart_path = ROOT / "packaging/helm" / self.chart
        self.service = f"db.{self.namespace}.svc"
        self.files = Path(tempfile.mkdtemp(dir=Path.home()))

    @abstractmethod
    def client_command(self, *arguments: str) -> list[str]:
        """Returns a client command, with the flags that connect it to this release."""

    @abstractmethod
    def stored_values(self) -> dict[str, str]:
        """Returns all keys and values."""

    @abstractmethod
    def grow(self) -> None:
        """Grows the release from three voters to five."""

    @abstractmethod
    def remove_last_voters(self) -> None:
        """Removes the voters of pods 3 and 4."""

    @abstractmethod
    def create_login_files(self) -> list[Path]:
        """Returns the files that a secured server needs besides the certificates."""

    @abstractmethod
    def archive_settings(self) -> str:
        """Returns the content of archive.properties."""

    def create_secret(self, name: str, *files: Path) -> None:
        """Creates or replaces a Secret."""
        flags = (f"--from-file={path}" for path in files)
        secret = self.kubectl("create", "secret", "generic", name, *flags, "--dry-run=client", "--output=json")
        run("kubectl", "apply", "--filename=-", stdin=secret)

    def create_certificates(self) -> list[Path]:
        """Creates a CA and a certificate for each pod. The clients use TLS from then on."""
        self.has_certificates = True
        certs = self.files / "certs"
        for index in range(5):
            run(QUORATE, "certs", "--dir", str(certs), "--node", f"{self.host(index)},{self.service}")
        return [certs / "ca.pem", *(certs / f"{self.host(index)}.pem" for index in range(5))]

    def host(self, index: int) -> str:
        return f"db-{index}.{self.service}"

    def kubectl(self, *arguments: str) -> str:
        return run("kubectl", f"--namespace={self.namespace}", *arguments)

    def helm_command(self, verb: str, *values: str, values_flag: str = "--reuse-values") -> list[str]:
        command = ["helm", verb, "db", str(self.chart_path), f"--namespace={self.namespace}", "--timeout=10m"]
        command += [values_flag] if verb == "upgrade" else [f"--set={value}" for value in TEST_VALUES]
        return command + [f"--set={value}" for value in values]

    def install(self, *values: str) -> None:
        run(*self.helm_command("install", *values))
        self.load_secret()
        self.wait_until_ready(3)

    def load_secret(self) -> None:
        """Copies the generated secret, if the release has one."""
        flags = "--ignore-not-found", "--output=jsonpath={.data.secret}"
        if encoded := self.kubectl("get", "secret", "db-secret", *flags):
            (self.files / "secret").write_bytes(base64.b64decode(encoded))
            self.secret = self.files / "secret"

    def upgrade(self, *values: str) -> None:
        run(*self.helm_command("upgrade", *values))

    def expect_refusal(self, reason: str, *values: str) -> None:
        done = attempt(*self.helm_command("upgrade", *values))
        assert done.returncode != 0 and reason in done.stdout + done.stderr, done

    def wait_for_archive_run(self) -> None:
        """Waits for the success of a run that begins after this call."""
        begun = current_time()

        def has_succeeded() -> bool:
            status = json.loads(self.kubectl("get", "cronjob", "db-archive", "--output=json"))["status"]
            return begun < status.get("lastScheduleTime", "") <= status.get("lastSuccessfulTime", "")

        wait_until("a run of the archive succeeds", has_succeeded)

    def ready_pods(self) -> dict[str, str]:
        """Returns the unique id of each ready pod, by name."""
        listed = self.kubectl("get", "pods", "--selector=app.kubernetes.io/name=db", "--output=json")
        ready = {}
        for pod in json.loads(listed)["items"]:
            states = {one["type"]: one["status"] for one in pod["status"].get("conditions", [])}
            if states.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]:
                ready[pod["metadata"]["name"]] = pod["metadata"]["uid"]
        return ready

    def wait_until_ready(self, count: int) -> None:
        wait_until(f"{count} pods are ready", lambda: len(self.ready_pods()) == count)

    def metric(self, index: int, name: str) -> float:
        address = self.kubectl("get", "pod", f"db-{index}", "--output=jsonpath={.status.podIP}")
        lines = run("curl", "--silent", f"http://{address}:9644/metrics").splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(name + " "))

    def put(self, key: str, value: str) -> bool:
        return attempt(*self.client_command("put", key, value), seconds=2).returncode == 0


class QuorateRelease(Release):
    chart = "quorate"
    peer_port = 9093
    client_port = 9092

    def create_login_files(self) -> list[Path]:
        users = self.files / "users.txt"
        users.unlink(missing_ok=True)
        run(QUORATE, "user", "add", "admin", "--file", str(users), stdin="a long password\n")
        (self.files / "admin.properties").write_text(self.client_settings(self.files / "certs/ca.pem"))
        return [users, ROOT / "docs/deploy/secured.properties"]

    def archive_settings(self) -> str:
        return self.client_settings(Path("/etc/quorate/ca.pem"))

    def client_settings(self, ca: Path, user: str = "admin") -> str:
        login = f'ScramLoginModule required username="{user}" password="a long password";'
        settings = ["security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256", "ssl.truststore.type=PEM"]
        settings += [f"ssl.truststore.location={ca}"]
        settings += [f"sasl.jaas.config=org.apache.kafka.common.security.scram.{login}"]
        return "\n".join(settings)

    def client_command(self, *arguments: str) -> list[str]:
        command = [QUORATE, *arguments, f"--bootstrap-server={self.service}:{self.client_port}"]
        if self.secret:
            command.append(f"--secret={self.secret}")
        elif self.has_certificates:
            command.append(f"--command-config={self.files}/admin.properties")
        return command

    def stored_values(self) -> dict[str, str]:
        entries = json.loads(run(*self.client_command("list", "", "--json")))["entries"]
        return {entry["key"]: entry["value"] for entry in entries}

    def reassign(self, voters: str) -> None:
        run(*self.client_command("quorum", "reassign", "--voters", voters, "--wait"))

    def grow(self) -> None:
        self.upgrade("replicas=5")
        self.reassign("0,1,2,3,4")

    def remove_last_voters(self) -> None:
        self.reassign("0,1,2")


class EtcdRelease(Release):
    chart = "quorate-etcd"
    peer_port = 2380

    def create_login_files(self) -> list[Path]:
        return []

    def archive_settings(self) -> str:
        stores = "ssl.truststore.location=/etc/quorate/ca.pem\nssl.keystore.location=/etc/quorate/node.pem\n"
        return f"security.protocol=SSL\n{stores}"

    def url(self, index: int, port: int) -> str:
        return f"{'https' if self.has_certificates else 'http'}://{self.host(index)}:{port}"

    def client_command(self, *arguments: str) -> list[str]:
        command = [ETCDCTL, *arguments, "--endpoints=" + ",".join(self.url(index, 2379) for index in range(3))]
        if self.has_certificates:
            own = self.files / f"certs/{self.host(0)}.pem"
            command += [f"--cacert={self.files}/certs/ca.pem", f"--cert={own}", f"--key={own}"]
        return command

    def stored_values(self) -> dict[str, str]:
        listed = json.loads(run(*self.client_command("get", "", "--prefix", "--write-out=json")))
        pairs = ((one["key"], one["value"]) for one in listed["kvs"])
        return {base64.b64decode(key).decode(): base64.b64decode(value).decode() for key, value in pairs}

    def grow(self) -> None:
        for index in 3, 4:
            run(*self.client_command("member", "add", f"db-{index}", f"--peer-urls={self.url(index, 2380)}"))
        self.upgrade("replicas=5", "clusterState=existing")

    def remove_last_voters(self) -> None:
        for line in run(*self.client_command("member", "list")).splitlines():
            member_id, _, name, *_ = line.split(", ")
            if name in ("db-3", "db-4"):
                run(*self.client_command("member", "remove", member_id))
