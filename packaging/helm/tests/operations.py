#!/usr/bin/python3 -B
"""Runs both charts through maintenance and disasters, under a writer that checks each record.

Usage: .ci/in-kubernetes packaging/helm/tests/operations.py [SCENARIO | CHART-SCENARIO]..

Each scenario of each chart has a namespace of its own, such as quorate-etcd-restore. The arguments
select some of them.
"""

import json
import shutil
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from backups import restore
from quorum_secrets import closing, generated
from releases import QUORATE, ROOT, EtcdRelease, QuorateRelease, Release
from releases import attempt, current_time, run, wait_until
from writer import UPGRADE_PAUSE_SECONDS_MAX, Writer

Scenario = Callable[[Release, Writer], None]

# The commit of release 0.7.0.
RELEASED_COMMIT = "5262d064"
CONCURRENT_RELEASES = 4


def upgrade(release: Release) -> None:
    before = release.ready_pods()
    release.upgrade("seccompProfile=quorate.json")
    after = release.ready_pods()
    assert after.keys() == before.keys() and not after.items() & before.items()


def upgrade_with_a_voter_down(release: Release) -> None:
    """Keeps pod 0 from starting with a volume that it cannot use, and repairs the volume later."""
    volume = release.kubectl("get", "pvc", "data-db-0", "--output=jsonpath={.spec.volumeName}")
    path = release.kubectl("get", "pv", volume, "--output=jsonpath={.spec.local.path}")
    subprocess.run(["mv", path, path + ".away"], check=True)
    release.kubectl("delete", "pod", "db-0")
    release.wait_until_ready(2)
    survivors = release.ready_pods()
    with subprocess.Popen(release.helm_command("upgrade", "seccompProfile="), stdout=subprocess.DEVNULL) as helm:
        time.sleep(45)
        assert helm.poll() is None and release.ready_pods() == survivors
        subprocess.run(["mv", path + ".away", path], check=True)
    assert helm.returncode == 0 and not release.ready_pods().items() & survivors.items()


def replace_volumes(release: Release) -> None:
    for index in range(3):
        release.kubectl("delete", "pvc", f"data-db-{index}", "--wait=false")
        release.kubectl("delete", "pod", f"db-{index}")
        release.wait_until_ready(3)
        assert release.metric(index, "quorate_uncounted_voters") == 0


def archive(release: Release) -> None:
    """Turns the CronJob on, and waits for a run that continues the archive."""
    release.upgrade("archive.enabled=true", "archive.size=1Gi")
    logs = "--namespace", release.namespace, "logs", "--selector=batch.kubernetes.io/job-name", "--tail=1"
    wait_until("the archive gets a piece", lambda: ".piece" in attempt("kubectl", *logs).stdout)


def shrink(release: Release) -> None:
    release.expect_refusal("has 5 voters", "replicas=3")
    assert len(release.ready_pods()) == 5
    if isinstance(release, QuorateRelease):
        release.reassign("0,1,4")
        release.expect_refusal("at most 2 of them", "replicas=3")
    release.remove_last_voters()
    release.upgrade("replicas=3")
    release.kubectl("delete", "pvc", "data-db-3", "data-db-4")
    assert release.metric(0, "quorate_voters") == 3


def faults(release: Release, writer: Writer) -> None:
    release.install()
    writer.start()
    with writer.step("upgrade", UPGRADE_PAUSE_SECONDS_MAX):
        upgrade(release)
    with writer.step("upgrade with a voter down", UPGRADE_PAUSE_SECONDS_MAX):
        upgrade_with_a_voter_down(release)
    with writer.step("delete one pod"):
        release.kubectl("delete", "pod", "db-1")
        release.wait_until_ready(3)
    with writer.step("delete all pods"):
        release.kubectl("delete", "pods", "db-0", "db-1", "db-2")
        release.wait_until_ready(3)
    with writer.step("replace each volume"):
        replace_volumes(release)
    with writer.step("archive", UPGRADE_PAUSE_SECONDS_MAX):
        archive(release)


def secured(release: Release, writer: Writer) -> None:
    release.create_secret("db-files", *release.create_certificates(), *release.create_login_files())
    release.install("secretName=db-files")
    writer.start()
    with writer.step("upgrade", UPGRADE_PAUSE_SECONDS_MAX):
        upgrade(release)
    with writer.step("grow", UPGRADE_PAUSE_SECONDS_MAX):
        release.grow()
        wait_until("five voters", lambda: release.metric(0, "quorate_voters") == 5)
    with writer.step("shrink", UPGRADE_PAUSE_SECONDS_MAX):
        shrink(release)


def pods_of_service(release: Release) -> set[str]:
    slices = json.loads(release.kubectl("get", "endpointslices", "--output=json"))["items"]
    return {endpoint["targetRef"]["name"] for one in slices for endpoint in one["endpoints"] or []}


def released(release: Release, writer: Writer) -> None:
    """Upgrades a release of the charts of 0.7.0, and then uses what is new."""
    run("git", "-C", str(ROOT), "archive", f"--output={release.files}/old.tar", RELEASED_COMMIT, "packaging")
    shutil.unpack_archive(release.files / "old.tar", release.files)
    current, release.chart_path = release.chart_path, release.files / "packaging/helm" / release.chart
    # The old chart runs today's image, which must be told to stay open.
    opt_out = ["extraArgs={--insecure}"] if isinstance(release, QuorateRelease) else []
    release.install("archive.enabled=true", "archive.size=1Gi", *opt_out)
    release.chart_path = current
    writer.start()
    with writer.step("upgrade the chart of 0.7.0", UPGRADE_PAUSE_SECONDS_MAX):
        before = release.ready_pods()
        release.expect_refusal("Set insecure=true")
        release.expect_refusal("lacks the label", "insecure=true", "selectors=exact")
        assert release.ready_pods() == before
        release.upgrade("insecure=true")
        after = release.ready_pods()
        assert after.keys() == before.keys() and not after.items() & before.items()
        release.wait_for_archive_run()
    with writer.step("opt in to exact selectors", UPGRADE_PAUSE_SECONDS_MAX):
        # Flux upgrades in this way, with the defaults of the new chart.
        run(*release.helm_command("upgrade", values_flag="--reset-then-reuse-values"))
        release.kubectl("run", "foreign", "--image=tools:local", "--labels=app.kubernetes.io/name=db")
        wait_until("the Service selects by name", lambda: pods_of_service(release) == {*after, "foreign"})
        release.upgrade("selectors=exact")
        release.upgrade("selectors=auto")
        wait_until("the Service has only the voters", lambda: pods_of_service(release) == after.keys())
        release.kubectl("delete", "pod", "foreign", "--now")
    with writer.step("change the size of the volumes", UPGRADE_PAUSE_SECONDS_MAX):
        release.expect_refusal("Enlarge the volumes", "storage.size=20Gi")
        release.kubectl("delete", "statefulset", "db", "--cascade=orphan")
        release.expect_refusal("Set fullnameOverride=db", "fullnameOverride=other")
        release.expect_refusal("would not restore", f"restore.time={current_time()}", "restore.from=s3://a")
        # The API server stores this size as 10752Mi.
        release.upgrade("storage.size=10.5Gi")
        release.upgrade()
        assert release.ready_pods() == after


def unstarted(release: Release, writer: Writer) -> None:
    """Checks that an upgrade can repair a release without any ready pod, but cannot shrink it."""
    # The hook that generates a secret would need the image.
    release.secret = release.files / "secret"
    run(QUORATE, "secret", "new", str(release.secret))
    release.create_secret("own", release.secret)
    values = "replicas=5", "image=missing:1", "imagePullPolicy=Never", "secret.existingName=own"
    run(*release.helm_command("install", *values))
    release.expect_refusal("no pod is ready", "replicas=3")
    release.upgrade(f"image={release.chart}:local")
    writer.start()
    with writer.step("repair"):
        assert len(release.ready_pods()) == 5


def passes(release: Release, scenario: Scenario) -> bool:
    writer = Writer(release)
    try:
        run("kubectl", "create", "namespace", release.namespace)
        scenario(release, writer)
    except AssertionError:
        pods = release.kubectl("get", "pods", "--output=wide")
        print(f"{release.namespace}: {traceback.format_exc()}{pods}", flush=True)
        return False
    finally:
        writer.should_stop.set()
    run("kubectl", "delete", "namespace", release.namespace)
    return True


def main() -> None:
    runs = [
        (kind(f"{kind.chart}-{scenario.__name__}"), scenario)
        for scenario in (restore, generated, closing, faults, secured, released, unstarted)
        for kind in (QuorateRelease, EtcdRelease)
    ]
    names = [{release.namespace, scenario.__name__} for release, scenario in runs]
    if unknown := set(sys.argv[1:]).difference(*names):
        sys.exit(f"{unknown.pop()} is no scenario. Choose from: {' '.join(sorted(set().union(*names)))}")
    chosen = [one for one, own in zip(runs, names) if own.intersection(sys.argv[1:])] or runs
    with ThreadPoolExecutor(CONCURRENT_RELEASES) as pool:
        results = list(pool.map(lambda one: passes(*one), chosen))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
