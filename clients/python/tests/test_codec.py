"""Packers are used again, and no value leaves anything in them."""

import unittest
from collections import UserDict

from compasso import CallError
from compasso._codec import decode, encode


class Packers(unittest.TestCase):
    def test_a_refused_value_leaves_no_bytes(self) -> None:
        self.assertRaises(CallError, encode, ["first", {1}])
        self.assertEqual(encode(1), b"\x01")

    def test_a_value_may_encode_while_it_is_encoded(self) -> None:
        class Encoding(UserDict[str, object]):
            def __getitem__(self, key: str) -> object:
                return encode(self.data[key])

        encode(None)
        self.assertEqual(decode(encode(["first", Encoding(a=1)])), ["first", {"a": b"\x01"}])
