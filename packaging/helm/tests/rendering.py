#!/usr/bin/python3 -B
"""Checks what Helm renders from both charts, and runs their hooks against a fake API server.

operations.py checks what a cluster does with the charts.
"""

import base64
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from fake_api import FakeApi

ROOT = Path(__file__).resolve().parents[3]
CHARTS = [ROOT / "packaging/helm" / name for name in ("quorate", "quorate-etcd")]
Objects = dict[tuple[str, str], Any]

ALL_OBJECTS = "{archive: {enabled: true}, monitoring: {podMonitor: true, rules: true}}"
START = "secret: {migration: start}"
TIME = "2027-01-31T14:05:00Z"
BY_NAME = {"app.kubernetes.io/name": "db"}
EXACT = {**BY_NAME, "quorate/voter-of": "db"}

# The values that --reuse-values passes on from a release of 0.7.0, in place of today's defaults.
RELEASED_VALUES = """
    image clusterState replicas secretName seccompProfile antiAffinity nodeSelector tolerations storage
    resources extraArgs rollout.enabled rollout.image rollout.settleSeconds archive.enabled archive.image
    archive.schedule archive.keep archive.size archive.className archive.existingClaim archive.secretName
    archive.alertAfterSeconds monitoring.podMonitor monitoring.rules
""".split()


class Refused(Exception):
    """Helm has refused to render a chart."""


def helm(*arguments: Any) -> str:
    done = subprocess.run(["helm", *map(str, arguments)], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Refused(done.stdout + done.stderr)
    return done.stdout


def parse(text: str) -> Objects:
    """Returns the objects other than the namespace, by kind and name."""
    listed = [one for one in yaml.load_all(text, yaml.CSafeLoader) if one and one["kind"] != "Namespace"]
    objects = {(one["kind"], one["metadata"]["name"]): one for one in listed}
    assert len(objects) == len(listed), "two objects have the same kind and name"
    return objects


def render(chart: Path, *files: str, release: str = "db", namespace: str = "prod") -> Objects:
    """Renders a chart with values files that have these texts."""
    with tempfile.TemporaryDirectory() as scratch:
        flags = [f"--namespace={namespace}", "--kube-version=1.28.0"]
        for number, text in enumerate(files):
            Path(scratch, str(number)).write_text(text)
            flags.append(f"--values={scratch}/{number}")
        return parse(helm("template", release, chart, *flags))


def pods(objects: Objects) -> dict[str, Any]:
    """Returns each pod template, by the name of its owner."""
    owners = (one for (kind, _), one in objects.items() if kind in ("StatefulSet", "Job", "CronJob"))
    return {one["metadata"]["name"]: one["spec"].get("jobTemplate", one)["spec"]["template"] for one in owners}


def container(objects: Objects, owner: str = "db") -> Any:
    return pods(objects)[owner]["spec"]["containers"][0]


def variables(container: Any) -> dict[str, str]:
    return {one["name"]: one.get("value") for one in container["env"]}


def selectors(objects: Objects) -> Iterator[Any]:
    """Yields all selectors except that of the StatefulSet."""
    yield objects["Service", "db"]["spec"]["selector"]
    for kind in "PodDisruptionBudget", "PodMonitor":
        yield objects[kind, "db"]["spec"]["selector"]["matchLabels"]
    rules = pods(objects)["db"]["spec"]["affinity"]["podAntiAffinity"]
    yield rules["requiredDuringSchedulingIgnoredDuringExecution"][-1]["labelSelector"]["matchLabels"]


class Repository(unittest.TestCase):
    def test_generated_files_are_current(self) -> None:
        subprocess.run([ROOT / "packaging/helm/generate", "--check"], check=True)

    def test_plain_manifests_equal_the_chart(self) -> None:
        # `kubectl apply` has no check that could keep an exact selector away from older pods.
        values = "{rollout: {enabled: false}, selectors: name}"
        secret = "secret: {existingName: quorate-secret}"
        rendered = render(CHARTS[0], values, secret, release="quorate", namespace="quorate")
        self.assertEqual(parse((ROOT / "docs/deploy/kubernetes.yaml").read_text()), rendered)

    def test_both_charts_work_as_dependencies_of_one_chart_and_under_an_alias(self) -> None:
        with tempfile.TemporaryDirectory() as scratch:
            dependencies = [
                {"name": chart.name, "version": "*", "alias": alias, "condition": f"{alias}.enabled"}
                for chart, alias in zip(CHARTS, ("log", "store"))
            ]
            parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}
            Path(scratch, "Chart.yaml").write_text(json.dumps(parent))
            helm("package", *CHARTS, f"--destination={scratch}/charts")
            values: dict[str, Any] = {"global": {"team": "a"}}
            expected = {}
            for chart, alias in zip(CHARTS, ("log", "store")):
                values[alias] = {"enabled": True, "fullnameOverride": alias, **yaml.safe_load(ALL_OBJECTS)}
                expected |= render(chart, ALL_OBJECTS, release=alias)
            self.assertEqual(render(Path(scratch), json.dumps(values), release="shop"), expected)

    def test_secured_etcd_admits_only_its_pods_as_peers(self) -> None:
        def guards(values: str) -> list[str]:
            args = container(render(CHARTS[1], "secretName: files", values))["args"]
            return [one for one in args if "peer-cert-allowed" in one]

        hosts = ",".join(f"db-{index}.db.prod.svc" for index in range(5))
        self.assertEqual(guards("{}"), [f"--peer-cert-allowed-hostname={hosts}"])
        self.assertEqual(guards("extraArgs: [--peer-cert-allowed-cn=a]"), ["--peer-cert-allowed-cn=a"])

    def test_certificates_name_the_service(self) -> None:
        voter = container(render(CHARTS[0], "hostNames: [db.example]"))
        names = "db,db.prod,db.prod.svc,db.prod.svc.cluster.local,db.example"
        self.assertEqual(variables(voter)["QUORATE_HOST_NAMES"], names)

    def test_archiver_gets_a_login_unless_it_needs_the_peer_port(self) -> None:
        def secrets(objects: Objects) -> str:
            return json.dumps(pods(objects)["db-archive"]["spec"]["volumes"])

        quorate, etcd = (render(chart, ALL_OBJECTS) for chart in CHARTS)
        self.assertIn('"db-archive-login"', secrets(quorate))
        self.assertNotIn("db-secret", secrets(quorate))
        self.assertIn("--secret=/etc/quorate/secret", container(etcd, "db-archive")["args"])
        self.assertIn('"db-secret"', secrets(etcd))
        own = render(CHARTS[0], ALL_OBJECTS, "archive: {secretName: own}")
        self.assertIn('"own"', secrets(own))
        for objects in own, etcd, render(CHARTS[0], ALL_OBJECTS, START):
            self.assertNotIn(("Job", "db-store-login"), objects)

    def test_http_api_gets_a_port_of_the_service(self) -> None:
        objects = render(CHARTS[0], "http: true")
        self.assertIn("--http=:9142", container(objects)["args"])
        self.assertIn({"name": "api", "port": 9142}, objects["Service", "db"]["spec"]["ports"])

    def test_values_that_only_one_server_has(self) -> None:
        quorate, etcd = CHARTS
        for chart, key, flag in (quorate, "beforeOffset", "--before-offset"), (etcd, "revision", "--revision"):
            values = f"restore: {{from: /backup, {key}: 2000000000000001}}"
            self.assertIn(f"{flag}=2000000000000001", container(render(chart, values))["args"])
            self.assertRaisesRegex(Refused, "several moments", render, chart, values, f"restore: {{time: {TIME}}}")
        for chart, values, reason in [
            (quorate, "clusterState: new", "clusterState"),
            (quorate, "certificateSecretName: a", "needs secretName"),
            (etcd, "clusterState: exists", "clusterState"),
            (etcd, "{certificateSecretName: a, secretName: b}", "Clear one"),
            (etcd, "secret: {migration: finish}", "migration"),
            (etcd, "hostNames: [a]", "hostNames"),
            (etcd, "http: true", "http"),
            (quorate, "{http: true, secret: {migration: start}}", "http=false"),
            (quorate, "hostNames: ['a,b']", "hostNames"),
        ]:
            self.assertRaisesRegex(Refused, reason, render, chart, values)


class QuorateChart(unittest.TestCase):
    chart = CHARTS[0]
    certificate_values = "{certificateSecretName: issued, secretName: files}"

    def test_copy_without_links_renders_the_same(self) -> None:
        def links(folder: str, names: list[str]) -> list[str]:
            return [name for name in names if Path(folder, name).is_symlink()]

        with tempfile.TemporaryDirectory() as scratch:
            copy = shutil.copytree(self.chart, Path(scratch, "chart"), ignore=links)
            helm("lint", "--strict", "--kube-version=1.28.0", copy)
            objects = render(copy, ALL_OBJECTS)
        self.assertEqual(objects, render(self.chart, ALL_OBJECTS))
        alerts = yaml.safe_load((ROOT / "packaging/monitoring/alerts.yml").read_text())
        self.assertEqual(objects["PrometheusRule", "db"]["spec"], alerts)

    def test_wrong_values_are_refused_by_name(self) -> None:
        for values, reason in {
            "secretname: files": "secretname",
            "image: {tag: 0.7.0}": "image",
            "replicas: 4": "replicas",
            "insecure: 'false'": "insecure",
            "secret: {migration: begin}": "migration",
            "secret: {name: a}": "name",
            "{insecure: true, secret: {migration: start}}": "Set insecure=false",
            "{insecure: true, secret: {existingName: a}}": "Set insecure=false",
            "{secretName: files, secret: {existingName: a}}": "own certificates",
            "antiAffinity: 'false'": "antiAffinity",
            "storage: {size: 10}": "size",
            "storage: {size: 10GB}": "size",
            "storage: {storageClass: fast}": "storageClass",
            "resources: {request: {cpu: 1}}": "request",
            "podSecurityContext: {runAsuser: 1}": "runAsuser",
            "extraArgs: --set=a=b": "extraArgs",
            "nodeSelector: {ssd: true}": "ssd",
            "podLabels: {app.kubernetes.io/name: other}": "app.kubernetes.io/name",
            "rollout: {settleSeconds: 35s}": "settleSeconds",
            "archive: {alertAfterSeconds: 2h}": "alertAfterSeconds",
            "archive: {keep: 7}": "keep",
            "archive: {keep: }": "keep",
            "archive: {keep: 7D}": "keep",
            "archive: {keep: 0d}": "keep",
            "restore: {time: '2027-31-01T14:05:00Z', from: /backup}": "time",
            "archive: {bucket: backups/db}": "bucket",
            "archive: {enabled: true, bucket: 's3://a', existingClaim: b}": "Clear one",
            "{archive: {enabled: true}, secretName: files}": "needs archive.secretName",
            "restore: {time: 10m ago, from: /backup}": "time",
            "restore: {time: '2027-01-31 14:05', from: /backup}": "time",
            f"restore: {{time: {TIME}}}": "needs an archive",
            "restore: {from: /backup}": "no moment",
        }.items():
            with self.subTest(values):
                self.assertRaisesRegex(Refused, reason, render, self.chart, values)

    def test_key_without_a_value_means_none(self) -> None:
        empty = "secretName:\ncertificateSecretName:\npodLabels:\ntolerations:\naffinity:\nrestore:\nextraArgs:"
        empty += "\ninsecure:\nsecret:"
        self.assertEqual(render(self.chart, ALL_OBJECTS, empty), render(self.chart, ALL_OBJECTS))

    def test_text_stays_text(self) -> None:
        text = "a: \"b\" # {{ .c }} 'd' \\ \u00e9\n$(HOME) $$"
        archive = {"bucket": "s3://a/b: #$(HOME)", "extraArgs": [text], "alertAfterSeconds": 1000000}
        values = {"extraArgs": [text], "podAnnotations": {"note": text}, "archive": archive}
        values |= {"podLabels": {"no": "1"}, "priorityClassName": "null", "storage": {"className": "010"}}
        objects = render(self.chart, ALL_OBJECTS, json.dumps(values), release="on", namespace="123")
        self.assertEqual({one["metadata"]["namespace"] for one in objects.values()}, {"123"})
        voters = objects["StatefulSet", "on"]["spec"]
        self.assertEqual(voters["serviceName"], "on")
        self.assertEqual(voters["volumeClaimTemplates"][0]["spec"]["storageClassName"], "010")
        self.assertEqual(voters["template"]["spec"]["priorityClassName"], "null")
        labels = {"app.kubernetes.io/name": "on", "quorate/voter-of": "on", "no": "1"}
        self.assertEqual(voters["template"]["metadata"], {"annotations": {"note": text}, "labels": labels})
        self.assertEqual(container(objects, "on")["args"][-1], text)
        arguments = container(objects, "on-archive")["args"]
        self.assertEqual([arguments[2], arguments[-1]], ["s3://a/b: #$$(HOME)", text.replace("$", "$$")])
        self.assertIn("< 1000000)", json.dumps(objects["PrometheusRule", "on-archive"]))

    def test_release_name_works_or_is_refused(self) -> None:
        lengths_max = {"CronJob": 52, "StatefulSet": 52, "Job": 63}
        seen: set[tuple[str, str]] = set()
        for release in "a" * 44, "a" * 45, "a" * 51 + "b", "a" * 51 + "c":
            objects = render(self.chart, ALL_OBJECTS, release=release)
            self.assertEqual([key for key in objects if len(key[1]) > lengths_max.get(key[0], 253)], [])
            self.assertIn(("PersistentVolumeClaim", f"{release}-archive"), objects)
            self.assertFalse(seen & objects.keys())
            seen |= objects.keys()
        self.assertIn(("CronJob", "a" * 44 + "-archive"), seen)
        for release in "a" * 53, "1", "my.db":
            self.assertRaisesRegex(Refused, "fullnameOverride", render, self.chart, release=release)
        self.assertEqual(render(self.chart, "fullnameOverride: db", release="my.db"), render(self.chart))

    def test_new_release_selects_only_its_voters(self) -> None:
        objects = render(self.chart, ALL_OBJECTS)
        self.assertEqual(list(selectors(objects)), [EXACT] * 4)
        labelled = {name: pod["metadata"] for name, pod in pods(objects).items() if pod["metadata"]}
        self.assertEqual(labelled, {"db": {"labels": EXACT}})

    def test_reused_values_keep_the_selectors_and_the_claim_template(self) -> None:
        def released(values: dict[str, Any], prefix: str = "") -> dict[str, Any]:
            kept = {key: value for key, value in values.items() if prefix + key in RELEASED_VALUES}
            parts = {key: released(value, f"{key}.") for key, value in values.items() if isinstance(value, dict)}
            return {key: part for key, part in parts.items() if part} | kept

        with tempfile.TemporaryDirectory() as scratch:
            copy = shutil.copytree(self.chart, Path(scratch, "chart"))
            defaults = yaml.safe_load((copy / "values.yaml").read_text())
            (copy / "values.yaml").write_text(json.dumps(released(defaults)))
            objects = render(copy, ALL_OBJECTS)
            self.assertEqual(render(copy, ALL_OBJECTS, "selectors: exact"), render(self.chart, ALL_OBJECTS))
        self.assertEqual(list(selectors(objects)), [BY_NAME] * 4)
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
        immutable = {"selector": {"matchLabels": BY_NAME}, "serviceName": "db", "podManagementPolicy": "Parallel"}
        immutable["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
        for rendered in objects, render(self.chart):
            self.assertEqual({key: rendered["StatefulSet", "db"]["spec"][key] for key in immutable}, immutable)

    def test_every_pod_gets_the_common_values(self) -> None:
        spec = {"imagePullSecrets": [{"name": "login"}], "nodeSelector": {"a": "b"}, "priorityClassName": "high"}
        spec["tolerations"] = [{"operator": "Exists"}]
        affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}
        values = {"podLabels": {"team": "a"}, "podAnnotations": {"c": "d"}, "imagePullPolicy": "Never"}
        values |= {"openshift": True, "podSecurityContext": {"fsGroupChangePolicy": "Always"}, "affinity": affinity}
        templates = pods(render(self.chart, ALL_OBJECTS, json.dumps(spec | values)))
        self.assertEqual(len(templates), 7 if self.chart == CHARTS[0] else 6)
        context = {"runAsNonRoot": True, "fsGroupChangePolicy": "Always", "seccompProfile": {"type": "RuntimeDefault"}}
        for pod in templates.values():
            self.assertEqual({key: pod["spec"][key] for key in spec}, spec)
            self.assertEqual((pod["metadata"]["labels"]["team"], pod["metadata"]["annotations"]), ("a", {"c": "d"}))
            self.assertEqual(pod["spec"]["securityContext"], context)
            self.assertEqual(pod["spec"]["affinity"]["nodeAffinity"], affinity["nodeAffinity"])
            for one in pod["spec"]["containers"] + pod["spec"].get("initContainers", []):
                self.assertEqual(one["imagePullPolicy"], "Never")

    def test_placement_rules_add_to_those_of_the_chart(self) -> None:
        key, rule = "requiredDuringSchedulingIgnoredDuringExecution", {"topologyKey": "rack"}
        zones = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
        own = {**zones, "labelSelector": {"matchLabels": {"a": "b"}}}
        values = {"affinity": {"podAntiAffinity": {key: [rule]}}, "topologySpreadConstraints": [zones, own]}
        templates = pods(render(self.chart, ALL_OBJECTS, json.dumps(values)))
        voters = templates.pop("db")["spec"]
        rules = voters["affinity"]["podAntiAffinity"][key]
        self.assertEqual([one["topologyKey"] for one in rules], ["rack", "kubernetes.io/hostname"])
        self.assertEqual(voters["topologySpreadConstraints"], [{**zones, "labelSelector": {"matchLabels": EXACT}}, own])
        self.assertFalse(any("affinity" in job["spec"] for job in templates.values()))

    def test_monitoring_objects_get_their_labels(self) -> None:
        objects = render(self.chart, ALL_OBJECTS, "monitoring: {labels: {release: stack}}").values()
        labels = [one["metadata"]["labels"] for one in objects if one["apiVersion"].startswith("monitoring")]
        self.assertEqual(labels, [{"release": "stack"}] * 4)

    def test_bucket_needs_no_claim_and_reaches_the_voters_only_for_a_restore(self) -> None:
        bucket = "archive: {enabled: true, bucket: 's3://a/b', bucketSecretName: keys}"
        objects = render(self.chart, bucket, "restore: {extraArgs: [--chain=1]}")
        self.assertNotIn("ersistentVolumeClaim", json.dumps(list(objects.values())))
        self.assertEqual(container(objects, "db-archive")["envFrom"], [{"secretRef": {"name": "keys"}}])
        self.assertEqual(container(objects), container(render(self.chart)))
        voter = container(render(self.chart, bucket, f"restore: {{time: {TIME}, extraArgs: [--chain=1]}}"))
        self.assertEqual(voter["args"][-3:], ["--from-archive=s3://a/b", f"--time={TIME}", "--chain=1"])
        self.assertEqual(voter["envFrom"], [{"secretRef": {"name": "keys", "optional": True}}])

    def test_restored_copy_knows_its_own_archive(self) -> None:
        restore = f"restore: {{time: {TIME}, from: 's3://a/original'}}"
        voter = container(render(self.chart, "archive: {enabled: true, bucket: 's3://a/b'}", restore))
        prefix = "QUORATE" if self.chart == CHARTS[0] else "ETCD"
        self.assertEqual(variables(voter)[f"{prefix}_OWN_ARCHIVE"], "s3://a/b")
        self.assertNotIn(f"{prefix}_OWN_ARCHIVE", variables(container(render(self.chart, restore))))

    def test_incomplete_backup_raises_an_alert_for_a_day_but_another_failure_does_not(self) -> None:
        objects = render(self.chart, ALL_OBJECTS)
        job = objects["CronJob", "db-archive"]["spec"]["jobTemplate"]["spec"]
        self.assertEqual(job["podFailurePolicy"]["rules"][0]["onExitCodes"]["values"], [8, 9])
        labels = 'namespace="prod",job_name="db-archive-1"'

        def case(reasons: dict[str, str], counts: dict[str, int]) -> dict[str, Any]:
            series = {f'kube_job_status_failed{{{labels},reason="{one}"}}': text for one, text in reasons.items()}
            series[f"kube_job_status_start_time{{{labels}}}"] = "0x9"
            firing = 'count(ALERTS{alertname="QuorateArchiveJobIncomplete",alertstate="firing"}) or vector(0)'
            return {
                "interval": "1m",
                "input_series": [{"series": name, "values": values} for name, values in series.items()],
                "promql_expr_test": [
                    {"expr": firing, "eval_time": time, "exp_samples": [{"labels": "{}", "value": count}]}
                    for time, count in counts.items()
                ],
            }

        tests = [
            case({"": "0 1 1 stale", "Evicted": "_ 0 0 stale"}, {"10m": 1, "23h": 1, "25h": 0}),
            case({"": "0 1 stale", "BackoffLimitExceeded": "_ _ 1 stale"}, {"4m": 0, "10m": 0}),
            case({"": "0x9"}, {"10m": 0}),
        ]
        with tempfile.TemporaryDirectory() as scratch:
            Path(scratch, "rules").write_text(json.dumps(objects["PrometheusRule", "db-archive"]["spec"]))
            Path(scratch, "tests").write_text(json.dumps({"rule_files": ["rules"], "tests": tests}))
            subprocess.run(["promtool", "test", "rules", "tests"], cwd=scratch, check=True, stdout=subprocess.DEVNULL)

    def test_every_mount_has_a_volume(self) -> None:
        extra = "{extraVolumes: [{name: ca, emptyDir: {}}], extraVolumeMounts: [{name: ca, mountPath: /ca}]}"
        for secrets in "", "insecure: true", "secretName: files", self.certificate_values:
            templates = pods(render(self.chart, ALL_OBJECTS, extra, secrets, "archive: {secretName: login}"))
            for name, own in ("db", "data"), ("db-archive", "archive"):
                spec = templates[name]["spec"]
                mounted = {mount["name"] for mount in spec["containers"][0]["volumeMounts"]}
                expected = {own, "ca"} if "insecure" in secrets else {own, "ca", "secrets"}
                self.assertEqual(mounted, expected)
                self.assertEqual(mounted - {"data"}, {volume["name"] for volume in spec["volumes"]})

    def test_slow_start_and_long_archive_run_have_time(self) -> None:
        objects = render(self.chart, ALL_OBJECTS)
        probe = container(objects)["startupProbe"]
        self.assertGreaterEqual(probe["periodSeconds"] * probe["failureThreshold"], 3600)
        job = objects["CronJob", "db-archive"]["spec"]["jobTemplate"]["spec"]
        self.assertLess(job["activeDeadlineSeconds"], 900)
        self.assertGreaterEqual(job["template"]["spec"]["terminationGracePeriodSeconds"], 86400)

    def test_argo_cd_restarts_the_pods_without_waiting_for_their_health(self) -> None:
        annotations = {name: one["metadata"].get("annotations") for (_, name), one in render(self.chart).items()}
        hooks = {name: one["argocd.argoproj.io/hook"] for name, one in annotations.items() if one}
        self.assertEqual(hooks.pop("db-restart-pods"), "Sync")
        self.assertEqual(set(hooks.values()), {"PreSync"})

    def test_no_rendering_contains_a_secret(self) -> None:
        """Argo CD would apply a new random value at each sync, and an uninstall would delete it."""
        objects = render(self.chart, ALL_OBJECTS)
        self.assertEqual(objects, render(self.chart, ALL_OBJECTS))
        self.assertNotIn("Secret", {kind for kind, _ in objects})

    def test_each_hook_follows_its_account_in_every_event(self) -> None:
        objects = render(self.chart, ALL_OBJECTS)
        hooks = {key: one["metadata"].get("annotations", {}) for key, one in objects.items()}
        pairs = [(("Job", "db-check-secret"), ("Job", "db-create-secret"))]
        for name, pod in pods(objects).items():
            account = pod["spec"].get("serviceAccountName")
            if account and account != "db-rollout":
                kinds = "ServiceAccount", "Role", "RoleBinding"
                pairs += [((kind, account), ("Job", name)) for kind in kinds]
        for earlier, later in ((hooks[a], hooks[b]) for a, b in pairs):
            for key in "helm.sh/hook", "argocd.argoproj.io/hook":
                self.assertEqual(earlier[key], later[key])
            for key in "helm.sh/hook-weight", "argocd.argoproj.io/sync-wave":
                self.assertLess(int(earlier[key]), int(later[key]))

    def test_only_insecure_and_a_migration_leave_the_voters_open(self) -> None:
        for values, has_secret, is_open in [
            ("", True, False),
            ("secretName: files", False, False),
            ("insecure: true", False, True),
            ("{insecure: true, secretName: files}", False, True),
            (START, True, True),
        ]:
            voter = container(render(self.chart, values))
            self.assertEqual("--secret=/etc/quorate/secret" in voter["args"], has_secret, values)
            self.assertEqual("QUORATE_INSECURE" in variables(voter), is_open, values)
            self.assertEqual("plaintext.peers" in str(voter["args"]), values == START, values)
            # Kubernetes would not update a file with a subPath, so a rotation would need restarts.
            self.assertFalse(has_secret and "subPath" in str(voter["volumeMounts"]))

    def test_release_that_generates_no_secret_gets_no_access_to_secrets(self) -> None:
        for values in "insecure: true", "secretName: files", "secret: {existingName: own}":
            roles = [one for (kind, _), one in render(self.chart, values).items() if kind == "Role"]
            self.assertNotIn("secrets", json.dumps(roles))
            objects = render(self.chart, values, "rollout: {enabled: false}")
            self.assertEqual(list(pods(objects)), ["db"])


class EtcdChart(QuorateChart):
    chart = CHARTS[1]
    certificate_values = "certificateSecretName: issued"


class QuorateHooks(unittest.TestCase):
    """Runs the scripts of the hooks with the permissions of their Roles."""

    chart = CHARTS[0]

    def setUp(self) -> None:
        self.files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.api = self.enterContext(FakeApi(self.files))
        self.addCleanup(self.api.shutdown)

    def run_hook(self, objects: Objects, job: str, new_file: str, content: str) -> None:
        """Runs a Job, as if its `quorate` command had written a file."""
        (self.files / new_file).parent.mkdir(exist_ok=True)
        (self.files / new_file).write_text(content)
        account = pods(objects)[job]["spec"]["serviceAccountName"]
        script = container(objects, job)["command"][2].replace("$$", "$")
        script = script.replace("/var/run/secrets/kubernetes.io/serviceaccount", str(self.files))
        script = "sleep() { :; }\n" + script.replace("/new/", f"{self.files}/")
        env = variables(container(objects, job)) | {"PATH": os.environ["PATH"]}
        env["KUBERNETES_SERVICE_HOST"] = "127.0.0.1"
        env["KUBERNETES_SERVICE_PORT"] = str(self.api.server_port)
        self.api.rules = objects["Role", account]["rules"]
        done = subprocess.run(["sh", "-c", script], env=env, capture_output=True, text=True)
        self.api.rules = None
        printed = done.stdout + done.stderr
        for text in content[:20], base64.b64encode(content.encode()).decode()[:20]:
            self.assertFalse(text and text in printed, printed)
        if done.returncode != 0:
            raise Refused(printed)

    def sync(self, values: str = "", restarts: int = 3) -> None:
        """Applies the chart as Argo CD does, which renders it without access to the cluster."""
        objects = render(self.chart, values)
        for job in "db-check-secret", "db-create-secret":
            if ("Job", job) in objects:
                self.run_hook(objects, job, "secret", f"{os.urandom(60).hex()}\n%s\n")
        voters = self.api.objects["statefulsets/db"] = objects["StatefulSet", "db"]
        for index in range(restarts):
            pod = {"apiVersion": "v1", "kind": "Pod", **voters["spec"]["template"]}
            self.api.objects[f"pods/db-{index}"] = pod
            self.api.objects[f"persistentvolumeclaims/data-db-{index}"] = {}

    def render_with_lookup(self, values: str) -> None:
        (self.files / "values").write_text(values)
        flags = [f"--kubeconfig={self.api.kubeconfig}", f"--values={self.files}/values"]
        flags += ["--dry-run=server", "--namespace=prod", "--kube-version=1.28.0"]
        helm("template", "db", self.chart, *flags)

    def assert_refused(self, reason: str, values: str = "") -> None:
        """Checks that both the template and the hook refuse an upgrade."""
        before = dict(self.api.objects)
        self.assertRaisesRegex(Refused, reason, self.render_with_lookup, values)
        self.assertRaisesRegex(Refused, reason, self.sync, values)
        self.assertEqual(self.api.objects, before)

    def stored(self, secret: str = "db-secret", key: str = "secret") -> str:
        data = self.api.objects[f"secrets/{secret}"]["data"]
        return base64.b64decode(data[key], validate=True).decode()

    def delete(self, *prefixes: str) -> None:
        kept = (key for key in self.api.objects if not key.startswith(prefixes))
        self.api.objects = {key: self.api.objects[key] for key in kept}

    def test_secret_is_created_once_and_outlasts_syncs_and_an_uninstall(self) -> None:
        self.sync()
        first = (self.files / "secret").read_text()
        self.assertEqual(self.stored(), first)
        # Argo CD would prune an object with its label, and Kubernetes one whose owner is gone.
        self.assertEqual(self.api.objects["secrets/db-secret"]["metadata"], {"name": "db-secret"})
        self.render_with_lookup("")
        self.sync("replicas: 5")
        self.delete("statefulsets", "pods")
        self.sync()
        self.assertEqual(self.stored(), first)

    def test_upgrade_of_an_open_release_is_refused_and_names_the_value(self) -> None:
        self.sync("insecure: true")
        self.assert_refused("Set insecure=true")
        self.assert_refused("Set insecure=true", "secret: {existingName: own}")
        self.render_with_lookup("insecure: true")
        self.sync("insecure: true")
        self.assertNotIn("secrets/db-secret", self.api.objects)
        # The StatefulSet is deleted to enlarge the volumes.
        self.delete("statefulsets")
        self.assert_refused("Set insecure=true")

    def test_migration_finishes_only_after_all_pods_have_the_secret(self) -> None:
        self.sync("insecure: true")
        self.render_with_lookup(START)
        self.sync(START, restarts=2)
        first = self.stored()
        self.assert_refused("secret.migration=start")
        self.sync(START)
        self.render_with_lookup("insecure: true")
        self.render_with_lookup("")
        self.sync()
        self.assertEqual(self.stored(), first)

    def test_upgrade_cannot_remove_the_secret(self) -> None:
        self.sync()
        for values in "insecure: true", "secretName: files":
            self.assert_refused("cannot remove", values)

    def test_lost_secret_is_not_replaced_while_pods_or_claims_exist(self) -> None:
        self.sync()
        self.delete("secrets")
        for values in "", START:
            self.assertRaisesRegex(Refused, "db-secret does not exist", self.sync, values)
        self.delete("statefulsets", "pods")
        self.assertRaisesRegex(Refused, "claim data-db-0 exists", self.sync)
        self.assertNotIn("secrets/db-secret", self.api.objects)
        for claim in self.api.objects.values():
            claim["metadata"] = {"deletionTimestamp": TIME}
        self.sync()

    def test_failing_api_is_retried_and_never_taken_for_an_absent_object(self) -> None:
        self.api.failures = [403, 500] * 5
        self.assertRaisesRegex(Refused, "HTTP status is 500", self.sync)
        create = render(self.chart), "db-create-secret", "secret"
        self.assertRaisesRegex(Refused, "Cannot read", self.run_hook, *create, "")
        self.api.failures = [403] * 10
        self.assertRaisesRegex(Refused, "status is 403", self.run_hook, *create, "first try")
        self.assertEqual(self.api.objects, {})
        self.api.failures = [403, 500]
        self.run_hook(*create, "second try")
        self.assertEqual(self.stored(), "second try")

    def test_new_login_replaces_the_old_one(self) -> None:
        objects = render(CHARTS[0], ALL_OBJECTS)
        for login in "password=first\n", "password=second\n":
            self.run_hook(objects, "db-store-login", "login/client.properties", login)
            self.assertEqual(self.stored("db-archive-login", "archive.properties"), login)


class EtcdHooks(QuorateHooks):
    chart = CHARTS[1]
    test_new_login_replaces_the_old_one = None


if __name__ == "__main__":
    unittest.main()
