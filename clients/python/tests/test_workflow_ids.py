"""Checks test/vectors/workflow-ids.json, as test/unit/client/workflow-ids.test.ts does for Node."""

import json
import unittest
from pathlib import Path

from compasso._workflows.ids import Ids, hash_payload

VECTORS = json.loads((Path(__file__).parents[3] / "test/vectors/workflow-ids.json").read_bytes())


class Vectors(unittest.TestCase):
    def test_the_ids_of_runs_and_steps(self) -> None:
        for one in VECTORS["ids"]:
            with self.subTest(one["about"]):
                ids = Ids(one["queue"], one["item"], one["numbered"])
                self.assertEqual(ids.of(one["round"], one["kind"], one["name"], one["index"]), one["id"])

    def test_the_hashes_of_payloads(self) -> None:
        for one in VECTORS["payloads"]:
            with self.subTest(one["about"]):
                self.assertEqual(hash_payload(bytes.fromhex(one["hex"])), one["hash"])
