"""Handlers that block their whole interpreter, and the process that keeps their leases meanwhile."""

import os
import signal
import subprocess
import tempfile
import textwrap
import time
import unittest
from pathlib import Path

from support import GEVENT, LIMIT_SECONDS, PRELUDE, Case, has

from compasso import Data

LEASE_MS = 2000
# `block` holds the interpreter's lock until the test writes to the program, or closes its input.
BLOCK = """
import ctypes
libc = ctypes.PyDLL(None)
def block(*_):
    libc.write(1, b"blocked\\n", 8)
    while libc.read(0, ctypes.create_string_buffer(1), 1) < 0: pass
    return "first"
"""
WORK = "client.work(NAME, block).wait()"


def status(pid: int) -> tuple[str, int]:
    """The state and the parent of a process. One that has been waited for has neither."""
    try:
        state, parent, *_ = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return "", 0
    return state, int(parent)


def is_alive(pid: int) -> bool:
    return status(pid)[0] not in ("", "Z")


def children(pid: int) -> list[int]:
    everyone = map(int, filter(str.isdigit, os.listdir("/proc")))
    return [one for one in everyone if status(one)[1] == pid and is_alive(one)]


class Blocked(Case):
    def blocked(self, source: str = WORK, first: str = "") -> "subprocess.Popen[str]":
        child = self.program(BLOCK + textwrap.dedent(source), first)
        self.assertEqual(self.line(child), "blocked")
        return child

    def unblock(self, child: "subprocess.Popen[str]") -> None:
        assert child.stdin is not None
        child.stdin.write("!")
        child.stdin.flush()

    def take(self, wait_ms: int) -> list[Data]:
        """What another worker would get."""
        jobs: list[Data] = self.client.call("queue.take", {"queue": self.name, "wait_ms": wait_ms})["jobs"]
        return jobs

    def one_job(self, **settings: object) -> int:
        return self.fill(None, lease_ms=LEASE_MS, backoff_ms=0, **settings)[0]

    def assert_kept(self, child: "subprocess.Popen[str]", n: int) -> None:
        self.assertEqual(self.take(2 * LEASE_MS), [])
        self.unblock(child)
        self.assertEqual([self.result(n), self.job(n)["attempt"]], ["first", 1])

    def assert_lost(self, n: int) -> None:
        self.assertEqual([(job["n"], job["attempt"]) for job in self.take(20_000)], [(n, 2)])


class Kept(Blocked):
    def test_a_thread(self) -> None:
        n = self.one_job()
        self.assert_kept(self.blocked(), n)

    def test_a_task(self) -> None:
        n = self.one_job()
        child = self.blocked("""
            import asyncio, compasso.aio
            async def handle(job): return block()
            async def main(): await compasso.aio.Client(key=os.environ["KEY"]).work(NAME, handle).wait()
            asyncio.run(main())
        """)
        self.assert_kept(child, n)

    def test_the_run_of_a_workflow(self) -> None:
        n = self.workflow(lease_ms=LEASE_MS).start("a", None).n
        child = self.blocked("client.workflow(NAME).work(lambda job: job.run('a', block)).wait()")
        request = {"queue": self.name, "wait_ms": 2 * LEASE_MS, "workflow": True, "waits": True}
        self.assertEqual(self.client.call("queue.take", request)["jobs"], [])
        self.unblock(child)
        self.assertEqual([self.result(n), self.job(n)["attempt"]], ["first", 1])

    @unittest.skipUnless(has("gevent"), "gevent is not installed")
    def test_a_greenlet(self) -> None:
        n = self.one_job()
        self.assert_kept(self.blocked(first=GEVENT), n)

    def test_the_first_job_waits_for_a_renewer_that_starts_slowly(self) -> None:
        n = self.one_job()
        slowly = "process = compasso._renewer.process; process.SOURCE = 'import time; time.sleep(3); ' + process.SOURCE"
        self.assert_kept(self.blocked(f"{slowly}\n{WORK}"), n)

    def test_more_leases_than_the_board_has_room_for_at_first(self) -> None:
        numbers = self.fill(*range(70), lease_ms=2 * LEASE_MS, backoff_ms=0)
        child = self.blocked("""
            together = threading.Barrier(70, block)
            client.work(NAME, lambda _: together.wait(), concurrency=70).wait()
        """)
        self.assertEqual(self.take(3 * LEASE_MS), [])
        self.unblock(child)
        self.assertEqual(sorted(map(self.result, numbers)), [*range(70)])

    def test_a_worker_in_the_child_of_another_worker(self) -> None:
        n = self.one_job()
        child = self.blocked(f"""
            client.queue(NAME + "x").set()
            client.queue(NAME + "x").work(lambda _: None)
            client.queue(NAME + "x").add(None).result()
            if os.fork() == 0: {WORK}
            time.sleep(3600)
        """)
        self.assert_kept(child, n)

    def test_a_graceful_stop_by_signals_to_the_whole_group(self) -> None:
        n = self.one_job()
        child = self.blocked("""
            def handle(job):
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                return block()
            client.work(NAME, handle).wait()
        """)
        for number in signal.SIGINT, signal.SIGTERM:
            os.killpg(child.pid, number)
        self.assert_kept(child, n)
        self.output(child)

    def test_a_program_that_has_changed_its_path_and_must_not_run_twice(self) -> None:
        n = self.one_job()
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "heapq.py").write_text("raise SystemExit('this is not the standard library')")
        changes = f"""
            open({str(folder / "runs")!r}, "a").write("!")
            os.chdir({str(folder)!r})
            os.environ["PYTHONPATH"] = sys.path[0] = {str(folder)!r}
            sys.path[1:] = [entry for entry in sys.path[1:] if not os.path.exists(entry + "/compasso")]
        """
        (folder / "app").mkdir()
        (folder / "app/main.py").write_text(PRELUDE + BLOCK + textwrap.dedent(changes) + WORK)
        child = self.start(str(folder / "app/main.py"))
        self.assertEqual(self.line(child), "blocked")
        self.assert_kept(child, n)
        self.assertEqual((folder / "runs").read_text(), "!")

    def test_a_renewer_that_dies_is_replaced(self) -> None:
        self.fill()
        child = self.program(BLOCK + WORK)
        self.until(lambda: children(child.pid))
        [first] = children(child.pid)
        os.kill(first, signal.SIGKILL)
        self.until(lambda: set(children(child.pid)) - {first})
        n = self.one_job()
        self.assertEqual(self.line(child), "blocked")
        self.assert_kept(child, n)

    def test_a_job_that_arrives_during_the_block_is_released_and_does_not_begin(self) -> None:
        first = self.one_job()
        child = self.blocked("""
            def handle(job):
                if job.payload: return print(job.payload)
                while not worker._taker._takes: time.sleep(0.01)
                client.call("users")
                return block()
            worker = client.work(NAME, handle, concurrency=2)
            worker.wait()
        """)
        [second] = self.fill("second")
        self.until(lambda: self.job(second)["state"] == "leased")
        [job] = self.take(20_000)
        self.assertEqual([job["n"], job["attempt"]], [second, 1])
        self.client.queue(self.name).drop(second)
        self.unblock(child)
        self.assertEqual([self.result(first), self.job(first)["attempt"]], ["first", 1])
        self.result(self.fill("third")[0])
        child.terminate()
        self.assertEqual(child.communicate(timeout=LIMIT_SECONDS)[0], "third\n")

    def test_so_is_a_job_that_a_finish_has_taken(self) -> None:
        self.one_job()
        [second] = self.fill("second")
        child = self.blocked("""
            from compasso._taker import Taker
            hear = Taker._hear_finish
            Taker._hear_finish = lambda *reply: (block(), hear(*reply))
            client.work(NAME, lambda job: job.payload and print(job.payload)).wait()
        """)
        [job] = self.take(20_000)
        self.assertEqual([job["n"], job["attempt"]], [second, 1])
        self.client.queue(self.name).drop(second)
        self.unblock(child)
        self.result(self.fill("third")[0])
        child.terminate()
        self.assertEqual(child.communicate(timeout=LIMIT_SECONDS)[0], "third\n")


class Lost(Blocked):
    def test_a_killed_worker_whose_child_lives_on(self) -> None:
        n = self.one_job()
        child = self.blocked("""
            def handle(job):
                # A fork in C runs no hooks, so this child keeps every file.
                if libc.fork() == 0: libc.sleep(3600)
                block()
            client.work(NAME, handle).wait()
        """)
        others = children(child.pid)
        self.assertEqual(len(others), 2)
        child.kill()
        self.assert_lost(n)
        self.until(lambda: sum(map(is_alive, others)) == 1)

    def test_a_stopped_worker(self) -> None:
        n = self.one_job()
        child = self.blocked()
        self.assertEqual(self.take(LEASE_MS), [])
        child.send_signal(signal.SIGSTOP)
        self.assert_lost(n)

    def test_the_time_limit(self) -> None:
        n = self.one_job(timeout_ms=2 * LEASE_MS)
        self.blocked()
        self.assert_lost(n)

    def test_a_handler_hears_afterwards_that_its_job_was_dropped(self) -> None:
        n = self.one_job()
        child = self.blocked("client.work(NAME, lambda job: print(block(), job.signal.wait())).wait()")
        self.client.queue(self.name).drop(n)
        time.sleep(LEASE_MS / 1000)
        self.unblock(child)
        self.assertEqual(self.line(child), "first True")


class Process(Blocked):
    def test_all_workers_share_one_that_ends_after_the_last(self) -> None:
        self.fill()
        child = self.program("""
            compasso._renewer.renewer.LINGER_SECONDS = 0
            workers = [compasso.Client(key=os.environ["KEY"]).work(NAME, lambda _: 1) for _ in range(3)]
            print(result(None))
            sys.stdin.readline()
            for worker in workers: worker.stop()
            time.sleep(3600)
        """)
        self.assertEqual(self.line(child), "1")
        [renewer] = children(child.pid)
        assert child.stdin is not None
        child.stdin.close()
        self.until(lambda: status(renewer) == ("", 0))

    def test_a_worker_that_cannot_have_one_says_why_and_works(self) -> None:
        self.fill()
        for change, why in ("sys.frozen = True", "is frozen"), ("sys.executable = '/missing/python'", "/missing/"):
            child = self.program(f"""
                {change}
                with client:
                    client.work(NAME, lambda job: job.payload)
                    print(result(7))
            """)
            output, errors = child.communicate(timeout=LIMIT_SECONDS)
            self.assertEqual(output, "7\n")
            self.assertRegex(errors, f"^the process that keeps leases has failed, .*{why}.*\n$")
