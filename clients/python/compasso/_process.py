"""Tells a process from its ancestors, whose memory it has inherited."""

import os
import threading

Process = tuple[int, int]

_forks = 0
_forking_thread: int | None = None


def this_process() -> Process:
    """An id may be that of a dead ancestor. The count alone would miss a fork in C, which runs no hooks."""
    return os.getpid(), _forks


def halt_if_inherited() -> None:
    """For a thread that finds itself in a child. Unless it has forked, it is a greenlet that has outlived the fork.

    It then waits for ever, because its end would disturb the child.
    """
    if _forking_thread not in (None, threading.get_ident()):
        threading.Event().wait()


def _begin_child() -> None:
    global _forks, _forking_thread
    _forks += 1
    _forking_thread = threading.get_ident()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_begin_child)
