"""Checks which parts of a release become due when a file changes."""

import unittest

from runner.inputs import inputs_of
from runner.parts import table
from runner.programs import output


class InputsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        names = output("git", "ls-files").splitlines()
        cls.inputs = {part: set(inputs_of(part, names)) for part in table().parts}

    def voided_by(self, name: str) -> set[str]:
        return {part for part, inputs in self.inputs.items() if name in inputs}

    def assert_voids(self, name: str, parts: str) -> None:
        self.assertEqual(self.voided_by(name), set(parts.split()), name)

    def test_the_product_and_its_dependencies_void_every_part(self) -> None:
        for name in ("engine/raft/src/raft.rs", "client/src/lib.rs", "Cargo.lock"):
            self.assert_voids(name, " ".join(table().parts))

    def test_a_test_voids_the_parts_that_run_or_repeat_it(self) -> None:
        self.assert_voids("engine/node/tests/quorum/thin_catch_up.rs", "gate quorum")
        self.assert_voids("engine/node/tests/quorum/stale_readers.rs", "gate variants")
        self.assert_voids("engine/node/tests/tidy/mod.rs", "gate")

    def test_a_shared_helper_voids_each_part_whose_tests_use_it(self) -> None:
        self.assert_voids("engine/node/tests/common/voters.rs", "gate quorum kafka disks upgrades variants ship")

    def test_a_page_voids_only_the_parts_that_read_it(self) -> None:
        self.assert_voids("docs/glossary.md", "gate")
        self.assertIn("kafka", self.voided_by("docs/clients.md"))
        self.assert_voids("docs/recipes.md", "gate kafka")
        self.assertIn("ship", self.voided_by("docs/operations.md"))

    def test_a_chart_voids_only_the_parts_that_use_the_packaging(self) -> None:
        self.assert_voids("packaging/helm/quorate/Chart.yaml", "gate kubernetes ship")
