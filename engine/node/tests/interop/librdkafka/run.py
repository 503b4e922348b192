#!/usr/bin/env python3
"""Runs librdkafka's own tests against Quorate. selection.py says which ones.

Usage: run.py [--build-only] [NUMBER...]

Each test gets a quorum of one voter. If it asks for another topic, a new quorum replaces the old.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
from selection import ALONE, CHANGES, TESTS

HERE = Path(__file__).resolve().parent
# Most tests wait for timeouts, not for a processor.
AT_A_TIME = 6
TEST_LIMIT_S = 600
START_LIMIT_S = 60


def build(source, tree):
    """Builds the library and the tests in a copy of their source."""
    if not (tree / "Makefile.config").exists():
        shutil.copytree(source, tree, dirs_exist_ok=True)
        without = ["optimization", "debug-symbols", "ssl", "gssapi", "curl"]
        flags = ["--no-download", *(f"--disable-{part}" for part in without)]
        # RapidJSON 1.1.0 has an error in a template that nothing uses.
        flags.append("--CXXFLAGS=-Wno-template-body")
        subprocess.run(["./configure", *flags], cwd=tree, check=True, stdout=subprocess.DEVNULL)
    hook = ("test.c", "*test_mk_topic_name(", "*replaced_topic_name(")
    texts = {path.name: path.read_text() for path in (source / "tests").glob("*.c*")}
    # The Makefile compiles the files that have a number.
    texts["8999-topic_name.c"] = (HERE / "topic_name.c").read_text()
    for name, old, new in [hook, *CHANGES]:
        if old not in texts[name]:
            sys.exit(f"{name} does not contain {old!r}. Update selection.py")
        texts[name] = texts[name].replace(old, new)
    for name, text in texts.items():
        path = tree / "tests" / name
        if not path.exists() or path.read_text() != text:
            path.write_text(text)
    for folder, target in [("src", "lib"), ("src-cpp", "lib"), ("tests", "build")]:
        make = ["make", f"-j{os.cpu_count()}", "-C", tree / folder, target]
        subprocess.run(make, check=True, stdout=subprocess.DEVNULL)


class Quorum:
    """One voter. Each test has a loopback address of its own, so that ports cannot collide."""

    PORT = 9592

    def __init__(self, program, folder, number):
        self.program, self.folder, self.host = program, folder, f"127.0.95.{int(number)}"
        self.process, self.topic, self.count = None, None, 0

    def start_empty(self):
        self.stop()
        self.count += 1
        self.topic = f"rdkafkatest_{self.count}"
        peer = f"{self.host}:{self.PORT + 1}"
        config = self.folder / "server.properties"
        config.write_text(
            f"node.id=1\nprocess.roles=controller\ncontroller.quorum.voters=1@{peer}\n"
            f"listeners=CLIENT://{self.host}:{self.PORT},CONTROLLER://{peer}\n"
            f"controller.listener.names=CONTROLLER\nadmin.listener=none\n"
            f"log.dirs={self.folder}/data\nquorum.topic.name={self.topic}\n"
        )
        with open(self.folder / "node.txt", "a") as log:
            output = {"stdout": log, "stderr": log}
            prepare = ["format", "--config", config, "--cluster-id", "4L6g3nShT-eMCtK--X86sw"]
            subprocess.run([self.program, *prepare], check=True, **output)
            self.process = subprocess.Popen([self.program, "server", "--config", config], **output)
            describe = ["quorum", "describe", "--bootstrap-server", f"{self.host}:{self.PORT}"]
            describe += ["--topic", self.topic]
            deadline = time.monotonic() + START_LIMIT_S
            while subprocess.run([self.program, *describe], **output).returncode != 0:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"the voter did not start, see {log.name}")
                time.sleep(0.05)

    def stop(self):
        if self.process is not None:
            self.process.terminate()
            self.process.wait()
        shutil.rmtree(self.folder / "data", ignore_errors=True)


def serve_topics(channel, quorum):
    """Answers topic_name.c until the test ends."""
    last = None
    for line in channel.makefile():
        if last is not None and (line.startswith("1") or line != last):
            quorum.start_empty()
        last = line
        channel.sendall(quorum.topic.encode())


def run_test(program, tree, name):
    number = name[:4]
    folder = tree / "runs" / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    quorum = Quorum(program, folder, number)
    (folder / "test.conf").write_text(f"bootstrap.servers={quorum.host}:{quorum.PORT}\n")
    ours, theirs = socket.socketpair()
    environment = {
        "PATH": os.environ["PATH"],
        "LD_LIBRARY_PATH": f"{tree}/src:{tree}/src-cpp",
        "QUORATE_RUNNER_FD": str(theirs.fileno()),
        "TESTS": number,
        "TEST_KAFKA_VERSION": "3.9.0",
    }
    # -L leaves out the tests that use no broker.
    command = ["timeout", str(TEST_LIMIT_S), tree / "tests/test-runner", "-p1", "-L"]
    report = folder / "test.txt"
    try:
        quorum.start_empty()
        with ours, open(report, "w") as log:
            handles = {"stdout": log, "stderr": log, "pass_fds": [theirs.fileno()]}
            test = subprocess.Popen(command, cwd=folder, env=environment, **handles)
            theirs.close()
            serve_topics(ours, quorum)
        has_ended_well = test.wait() == 0 and quorum.process.poll() is None
    finally:
        quorum.stop()
    # The exit code is 0 for a skipped test too.
    row = re.search(rf" {name} +\| +PASSED", report.read_text(errors="replace"))
    has_passed = has_ended_well and row is not None
    print(f"passed {name}" if has_passed else f"FAILED {name}, see {report}", flush=True)
    return has_passed


def main(arguments):
    cargo = ["cargo", "metadata", "--format-version=1", "--filter-platform=host-tuple"]
    workspace = json.loads(subprocess.check_output(cargo, cwd=HERE))
    crate = next(one for one in workspace["packages"] if one["name"] == "rdkafka-sys")
    target = Path(workspace["target_directory"])
    tree = target / f"librdkafka-{crate['version'].split('+')[1]}"
    build(Path(crate["manifest_path"]).with_name("librdkafka"), tree)
    if arguments == ["--build-only"]:
        return 0
    program = target / "debug/quorate"
    if not program.exists():
        return f"{program} is missing. Run cargo build first"
    names = [name for name in TESTS if not arguments or name[:4] in arguments]
    together = [name for name in names if name != ALONE]
    with ThreadPoolExecutor(AT_A_TIME) as pool:
        results = list(pool.map(lambda name: run_test(program, tree, name), together))
    if ALONE in names:
        results.append(run_test(program, tree, ALONE))
    print(f"{sum(results)} of {len(results)} tests passed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
