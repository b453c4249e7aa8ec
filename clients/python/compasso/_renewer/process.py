"""Starts the renewer's process. Its standard input is a pipe for messages, and its standard output is the board."""

import importlib
import os
import signal
import subprocess
import sys
from contextlib import suppress

import msgpack
import zmq

from .._codec import encode

# gevent and eventlet replace functions of `os` and `subprocess` with ones that wait, or work only in the main thread.
_system = importlib.import_module(os.name)
# Nothing of the program runs there: neither its main module, nor `sitecustomize`, nor a module in its folder.
OPTIONS = ["-S", "-P", "-c"]
DROPPED_VARIABLES = ("PYTHONPATH", "PYTHONINSPECT")
# The empty package spares the renewer the rest of the library.
SOURCE = (
    "import sys; sys.modules['compasso'] = package = type(sys)('compasso'); package.__path__ = sys.argv[2:3]; "
    "sys.path += sys.argv[3:]; from compasso._renewer.main import main; main()"
)
PACKAGE = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# The program may have changed its path since it imported these.
ROOTS = [os.path.dirname(os.path.abspath(folder)) for folder in (*zmq.__path__, *msgpack.__path__)]
_pipes: set[int] = set()


class RenewerProcess:
    def __init__(self, board: int) -> None:
        """Raises OSError."""
        if not hasattr(os, "set_blocking"):
            raise OSError("on Windows, it needs Python 3.12")
        path = dict.fromkeys(entry for entry in (*ROOTS, *sys.path) if isinstance(entry, str) and entry)
        words = [_interpreter(), *OPTIONS, SOURCE, str(os.getpid()), PACKAGE, *path]
        env = {name: value for name, value in os.environ.items() if name not in DROPPED_VARIABLES}
        self._unsent = b""
        reading, self._pipe = os.pipe()
        _pipes.add(self._pipe)
        try:
            os.set_blocking(self._pipe, False)
            if sys.platform == "win32":
                flags = subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW
                self._child = subprocess.Popen(words, stdin=reading, stdout=board, env=env, creationflags=flags)
            else:
                files = [(os.POSIX_SPAWN_DUP2, reading, 0), (os.POSIX_SPAWN_DUP2, board, 1)]
                # A terminal or systemd sends these to all processes, while the handlers may go on for long.
                blocked = [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2]
                self._pid = _system.posix_spawn(words[0], words, env, file_actions=files, setsigmask=blocked)
        except BaseException:
            self.close()
            raise
        finally:
            _system.close(reading)

    def send(self, message: object) -> None:
        self._unsent += encode(message)
        self.flush()

    def flush(self) -> None:
        # The pipe is full, or the process has ended.
        with suppress(OSError):
            if self._unsent:
                self._unsent = self._unsent[_system.write(self._pipe, self._unsent) :]

    def ending(self) -> str | None:
        """How the process has ended, if it has."""
        if sys.platform == "win32":
            code = self._child.poll()
        else:
            try:
                pid, status = _system.waitpid(self._pid, os.WNOHANG)
            except ChildProcessError:
                # The program has waited for it, or ignores SIGCHLD.
                return "it has ended"
            code = os.waitstatus_to_exitcode(status) if pid else None
        if code is None:
            return None
        return f"it has got signal {-code}" if code < 0 else f"it has exited with {code}"

    def close(self) -> None:
        """The process then ends by itself."""
        _pipes.remove(self._pipe)
        _system.close(self._pipe)


def _interpreter() -> str:
    # There, `sys.executable` is the program itself.
    if getattr(sys, "frozen", False):
        raise OSError("the program is frozen, and has no interpreter to start")
    if os.path.basename(sys.executable or "").lower().startswith(("python", "pypy")):
        return sys.executable
    # A server such as uWSGI embeds Python.
    return os.path.join(sys.base_exec_prefix, "bin", "python{}.{}".format(*sys.version_info))


def _leave_pipes() -> None:
    """If a child kept the pipe open, the renewer would not notice that its parent has called `exec`."""
    while _pipes:
        with suppress(OSError):
            _system.close(_pipes.pop())


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_leave_pipes)
