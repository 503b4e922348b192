"""A release with cert-manager's Secret and an archive in MinIO, which loses its volumes and its namespace."""

import itertools
import json
import os
import signal
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from releases import Release, attempt, current_time, run, wait_until
from writer import UPGRADE_PAUSE_SECONDS_MAX, Writer

# The address of the node, in the private network of .ci/in-kubernetes.
NODE_ADDRESS = "10.90.0.1"
ports = itertools.count(9000)


class Minio:
    """A server outside the cluster, with the empty bucket `backups`."""

    def __init__(self, home: Path) -> None:
        address, key, secret = f"{NODE_ADDRESS}:{next(ports)}", "archiver", "a long secret"
        (home / "minio/backups").mkdir(parents=True)
        settings = {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "on", "HOME": str(home)}
        settings |= {"MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret}
        command = ["minio", "server", str(home / "minio"), "--quiet", f"--address={address}"]
        self.process = subprocess.Popen(command, env=os.environ | settings, stdout=subprocess.DEVNULL)
        self.variables = home / "bucket.env"
        self.variables.write_text(
            f"AWS_ENDPOINT_URL=http://{address}\nAWS_ACCESS_KEY_ID={key}\nAWS_SECRET_ACCESS_KEY={secret}\n"
            "AWS_REGION=us-east-1\nAWS_METADATA_ENDPOINT=http://127.0.0.1:1\n"
        )
        health = "curl", "--fail", f"http://{address}/minio/health/cluster"
        wait_until("MinIO serves", lambda: attempt(*health).returncode == 0)

    @contextmanager
    def suspended(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


def issue_certificate(release: Release) -> str:
    """Creates or renews the Secret that cert-manager makes from the manual's Certificate."""
    certs, issued = release.files / "certs", release.files / "issued"
    issued.mkdir(exist_ok=True)
    run("openssl", "genrsa", "-traditional", "-out", f"{issued}/tls.key", "2048")
    extensions = f"subjectAltName=DNS:{release.service},DNS:*.{release.service}", "basicConstraints=CA:FALSE"
    extensions += ("extendedKeyUsage=serverAuth,clientAuth",)
    request = ["openssl", "req", "-x509", "-key", f"{issued}/tls.key", "-subj", f"/CN={release.service}"]
    request += ["-CA", f"{certs}/ca.pem", "-CAkey", f"{certs}/ca-key.pem"]
    certificate = run(*request, *(word for one in extensions for word in ("-addext", one)))
    (issued / "tls.crt").write_text(certificate)
    (issued / "ca.crt").write_text((certs / "ca.pem").read_text())
    (issued / "tls-combined.pem").write_text((issued / "tls.key").read_text() + certificate)
    release.create_secret("db-tls", issued)
    return certificate


def install(release: Release, minio: Minio, *values: str) -> None:
    issue_certificate(release)
    if login_files := release.create_login_files():
        release.create_secret("db-files", *login_files)
        values += ("secretName=db-files",)
    (release.files / "archive.properties").write_text(release.archive_settings())
    release.create_secret("db-archiver", release.files / "archive.properties")
    release.kubectl("create", "secret", "generic", "db-bucket", f"--from-env-file={minio.variables}")
    values += ("certificateSecretName=db-tls", "archive.secretName=db-archiver", "archive.enabled=true")
    release.install(*values, "archive.bucket=s3://backups/db", "archive.bucketSecretName=db-bucket")


def renew_certificate(release: Release) -> None:
    before, certificate = release.ready_pods(), issue_certificate(release)
    for index in range(3):
        address = release.host(index), release.peer_port
        wait_until("a voter has the new certificate", lambda: ssl.get_server_certificate(address) == certificate)
    assert release.ready_pods() == before


def pass_deadlines(release: Release, minio: Minio) -> None:
    """Checks that the Job's deadline removes a pod that never starts, but lets a slow run finish."""

    def set_job(deadline: int, **pod: object) -> None:
        job = {"activeDeadlineSeconds": deadline, "template": {"spec": pod}}
        patch = json.dumps({"spec": {"jobTemplate": {"spec": job}}})
        release.kubectl("patch", "cronjob", "db-archive", "--patch", patch)

    def overdue_pods() -> list[str]:
        listed = release.kubectl("get", "pods", "--field-selector=status.phase=Running", "--output=json")
        metadata = (pod["metadata"] for pod in json.loads(listed)["items"])
        return [one["name"] for one in metadata if "deletionTimestamp" in one]

    container = {"name": "archive", "volumeMounts": [{"name": "missing", "mountPath": "/missing"}]}
    set_job(15, volumes=[{"name": "missing", "secret": {"secretName": "missing"}}], containers=[container])
    wait_until("a pod lacks its volume", lambda: '"missing" not found' in release.kubectl("get", "events"))
    set_job(15, volumes=[{"name": "missing", "secret": {"optional": True}}])
    with minio.suspended():
        wait_until("a later run passes its deadline", overdue_pods)
        logs = ["kubectl", f"--namespace={release.namespace}", "logs", "--follow", overdue_pods()[0]]
        follower = subprocess.Popen(logs, stdout=subprocess.PIPE, text=True)
        set_job(600)
    output = follower.communicate()[0]
    assert ".piece" in output, output


def delete_volumes(release: Release, *indexes: int) -> None:
    """Restarts all pods at once, and gives some of them an empty volume."""
    release.kubectl("delete", "pvc", *(f"data-db-{index}" for index in indexes), "--wait=false")
    release.kubectl("delete", "pods", "db-0", "db-1", "db-2")


def restore(release: Release, writer: Writer) -> None:
    minio = Minio(release.files)
    release.create_certificates()
    install(release, minio)
    writer.start()
    with writer.step("renew the certificate", UPGRADE_PAUSE_SECONDS_MAX):
        renew_certificate(release)
        release.wait_for_archive_run()
    with writer.step("pass the archive's deadline", UPGRADE_PAUSE_SECONDS_MAX):
        pass_deadlines(release, minio)
    with writer.step("restore the deleted namespace"), writer.paused():
        release.wait_for_archive_run()
        run("kubectl", "delete", "namespace", release.namespace)
        run("kubectl", "create", "namespace", release.namespace)
        install(release, minio, f"restore.time={current_time()}")
    # The remaining steps leave restore.time set.
    with writer.step("lose a volume while all pods restart"):
        delete_volumes(release, 0)
        release.wait_until_ready(3)
    with writer.step("lose a volume without the bucket"), minio.suspended():
        release.kubectl("delete", "pvc", "data-db-1", "--wait=false")
        release.kubectl("delete", "pod", "db-1")
        release.wait_until_ready(3)
    with writer.step("lose all volumes"), writer.paused():
        release.wait_for_archive_run()
        delete_volumes(release, 0, 1, 2)
        # A pod that starts while an old one still runs waits for that quorum instead.
        logs = "kubectl", f"--namespace={release.namespace}", "logs", "--selector=quorate/voter-of"
        wait_until("the old moment is refused", lambda: "already been replaced" in attempt(*logs).stdout)
        assert not release.ready_pods()
        release.upgrade(f"restore.time={current_time()}")
