"""Releases that generate their secret, keep it, replace it, or get it after they ran open."""

import json
from pathlib import Path

from releases import QUORATE, QuorateRelease, Release, attempt, run, wait_until
from writer import UPGRADE_PAUSE_SECONDS_MAX, Writer


def assert_peer_port_needs_the_secret(release: Release) -> None:
    peers = ",".join(f"{release.host(index)}:{release.peer_port}" for index in range(3))
    describe = QUORATE, "quorum", "describe", f"--bootstrap-controller={peers}"
    assert attempt(*describe, seconds=20).returncode != 0
    run(*describe, f"--secret={release.secret}")


def add_user(release: QuorateRelease) -> None:
    """Adds a user as the manual does. Its client verifies the name of the Service."""
    in_pod = "kubectl", f"--namespace={release.namespace}", "exec", "-i", "db-0", "--", "/quorate"
    run(*in_pod, "user", "add", "alice", "--keys", "alice/", stdin="a long password\n")
    ca, settings = release.files / "ca.pem", release.files / "alice.properties"
    ca.write_text(run(*in_pod, "secret", "ca", "/etc/quorate/secret"))
    settings.write_text(release.client_settings(ca, "alice"))
    put = QUORATE, "put", "alice/color", "blue", f"--bootstrap-server={release.service}:9092"
    assert attempt(*put, seconds=20).returncode != 0
    run(*put, f"--command-config={settings}")


def rotate(release: Release) -> None:
    assert release.secret
    before = release.ready_pods()
    volume = "volumes/kubernetes.io~secret/secrets/secret"
    mounted = [Path.home() / "kubelet/pods" / uid / volume for uid in before.values()]
    for step in "add", "switch", "drop":
        run(QUORATE, "secret", step, str(release.secret))
        release.create_secret("db-secret", release.secret)
        text = release.secret.read_text()
        wait_until("all pods have the file", lambda: {one.read_text() for one in mounted} == {text})
        wait_until("the file gives access", lambda: release.put("rotation", step))
        if step == "add":
            # This gives the archiver's login both CAs.
            release.upgrade()
    assert release.ready_pods() == before


def generated(release: Release, writer: Writer) -> None:
    def stored_secret() -> tuple[str, str]:
        secret = json.loads(release.kubectl("get", "secret", "db-secret", "--output=json"))
        return secret["metadata"]["uid"], secret["data"]["secret"]

    namespace = f"--namespace={release.namespace}"
    release.install("archive.enabled=true", "archive.size=1Gi")
    first = stored_secret()
    writer.start()
    with writer.step("admit only users and holders of the secret"):
        assert_peer_port_needs_the_secret(release)
        if isinstance(release, QuorateRelease):
            add_user(release)
        release.wait_for_archive_run()
    with writer.step("keep the secret in an upgrade and a rollback", UPGRADE_PAUSE_SECONDS_MAX):
        release.expect_refusal("cannot remove", "insecure=true")
        release.upgrade("podLabels.round=second")
        run("helm", "rollback", "db", "1", namespace, "--timeout=10m")
        assert stored_secret() == first
    with writer.step("keep the secret in an uninstall"):
        run("helm", "uninstall", "db", namespace)
        pods = "get", "pods", "--selector=quorate/voter-of"
        wait_until("the voters are gone", lambda: not release.kubectl(*pods))
        release.install("archive.enabled=true", "archive.size=1Gi")
        assert stored_secret() == first
        release.wait_for_archive_run()
    with writer.step("refuse to replace a lost secret", UPGRADE_PAUSE_SECONDS_MAX):
        assert release.secret
        release.kubectl("delete", "secret", "db-secret")
        release.expect_refusal("db-secret does not exist")
        release.create_secret("db-secret", release.secret)
    with writer.step("rotate the secret"):
        rotate(release)
        release.upgrade("podLabels.round=third")
        release.wait_for_archive_run()


def closing(release: Release, writer: Writer) -> None:
    """Follows "Close an open release"."""
    release.install("insecure=true", "archive.enabled=true", "archive.size=1Gi")
    assert not release.secret
    writer.start()
    with writer.step("refuse to close in one step", UPGRADE_PAUSE_SECONDS_MAX):
        before = release.ready_pods()
        release.expect_refusal("secret.migration=start", "insecure=false")
        assert release.ready_pods() == before
    with writer.step("give the voters the secret", UPGRADE_PAUSE_SECONDS_MAX):
        release.upgrade("insecure=false", "secret.migration=start")
        if isinstance(release, QuorateRelease):
            switch = "/quorate", "security", "switch", "--bootstrap-server=localhost:9094"
            in_pod = "kubectl", f"--namespace={release.namespace}", "exec", "db-0", "--"
            # The name server may still have the old address of the pod that has restarted last.
            wait_until("the switch succeeds", lambda: attempt(*in_pod, *switch).returncode == 0)
        else:
            release.wait_for_archive_run()
    release.load_secret()
    if isinstance(release, QuorateRelease):
        release.client_port = 9094
        with writer.step("require logins", UPGRADE_PAUSE_SECONDS_MAX):
            release.upgrade("secret.migration=finish")
            add_user(release)
            release.wait_for_archive_run()
        release.client_port = 9092
    with writer.step("end the migration", UPGRADE_PAUSE_SECONDS_MAX):
        release.upgrade("secret.migration=")
        assert_peer_port_needs_the_secret(release)
        release.wait_for_archive_run()
