#!/usr/bin/python3
"""Checks that the plain manifests equal the chart's output, and that the charts carry the alerts."""

import subprocess
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[3]


def render(chart: str, *values: str) -> dict[tuple[str, str], Any]:
    command = ["helm", "template", "quorate", str(ROOT / "packaging/helm" / chart)]
    command += ["--namespace=quorate", "--kube-version=1.28.0", *(f"--set={one}" for one in values)]
    return parse(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def parse(text: str) -> dict[tuple[str, str], Any]:
    """Returns the objects other than the namespace, by kind and name."""
    objects = (one for one in yaml.safe_load_all(text) if one and one["kind"] != "Namespace")
    return {(one["kind"], one["metadata"]["name"]): one for one in objects}


def main() -> None:
    manifests = {"kubernetes.yaml": [], "kubernetes-secured.yaml": ["secretName=quorate-files"]}
    for name, values in manifests.items():
        plain = parse((ROOT / "docs/deploy" / name).read_text())
        rendered = render("quorate", "rollout.enabled=false", *values)
        assert plain == rendered, f"{name} differs from the chart's output:\n{yaml.dump(rendered)}"
    alerts = yaml.safe_load((ROOT / "packaging/monitoring/alerts.yml").read_text())
    for chart in "quorate", "quorate-etcd":
        rendered = render(chart, "monitoring.rules=true", "monitoring.podMonitor=true")
        assert rendered["PrometheusRule", "quorate"]["spec"] == alerts, chart
        assert ("PodMonitor", "quorate") in rendered, chart


if __name__ == "__main__":
    main()
