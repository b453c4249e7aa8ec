"""The examples of the README run, and print what it says."""

import re
from pathlib import Path

from support import KEY, Case

README = (Path(__file__).parents[1] / "README.md").read_text("utf-8")


class Examples(Case):
    def test_each_example_prints_what_its_comments_say(self) -> None:
        examples = re.findall(r"```python\n(.*?)```", README, re.DOTALL)
        self.assertEqual(len(examples), 2)
        for example in examples:
            child = self.start("-c", example.replace('"tcp://127.0.0.1:5555"', f"key={KEY!r}"))
            self.assertEqual(self.output(child).splitlines(), re.findall(r"print\(.*\)  # (.*)", example))
