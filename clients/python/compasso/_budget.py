"""Limits how many large values a client handles at once. Only the loop uses it."""

from ._threads import Task

BUDGET_BYTES = 32 << 20
# More pieces in flight would delay small calls.
MOST_HOLDERS = 4


class Budget:
    """A holder is known by the function that starts it. One that needs more than the whole budget runs alone."""

    def __init__(self) -> None:
        self.progress_at = 0.0
        """When a holder has last got further. While they do, those that wait do not time out."""
        self.conversions = 0
        self._holders: dict[Task, int] = {}
        self._urgent: dict[Task, int] = {}
        self._waiting: dict[Task, int] = {}

    def reserve(self, start: Task, size: int, is_urgent: bool) -> None:
        (self._urgent if is_urgent else self._waiting)[start] = size
        self._admit()

    def release(self, start: Task) -> None:
        for group in (self._holders, self._urgent, self._waiting):
            group.pop(start, None)
        self._admit()

    def _admit(self) -> None:
        while (waiting := self._urgent or self._waiting) and len(self._holders) < MOST_HOLDERS:
            start = next(iter(waiting))
            if self._holders and sum(self._holders.values()) + waiting[start] > BUDGET_BYTES:
                return
            self._holders[start] = waiting.pop(start)
            start()
