"""Tells a process from its ancestors, whose memory it has inherited."""

import os

Process = tuple[int, int]

_forks = 0


def this_process() -> Process:
    """An id may be that of a dead ancestor. The count alone would miss a fork in C, which runs no hooks."""
    return os.getpid(), _forks


def _begin_child() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_begin_child)
