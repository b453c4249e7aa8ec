"""The package in whole programs: forks, signals, many threads, gunicorn and gevent."""

import signal
import socket
import subprocess
import tempfile
import time
import unittest
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from support import GEVENT, LIMIT_SECONDS, PRELUDE, Case, has

FEW_FILES = "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))"


class Forks(Case):
    def test_a_child_has_its_own_connections_and_is_told_what_stays_with_the_parent(self) -> None:
        self.fill()
        child = self.program("""
            worker = client.work(NAME, lambda job: job.payload)
            messages = client.subscribe(NAME)
            result(0)
            if os.fork() == 0:
                print(result("child"))
                for use in (worker.wait, client.wait, messages.__next__):
                    try: use()
                    except RuntimeError as error: print("fork" in str(error))
                worker.stop(); messages.close(); client.close()
                sys.exit()
            print(os.wait()[1], result("parent"), next(messages)["payload"])
        """)
        self.assertEqual(self.output(child).split(), ["child", "True", "True", "True", "0", "parent", "0"])

    def test_handlers_use_and_end_pools_of_processes(self) -> None:
        self.fill()
        child = self.program("""
            import multiprocessing
            from concurrent.futures import ProcessPoolExecutor
            fork = multiprocessing.get_context("fork")
            def ask(): return "users" in client.call("users")
            def handle(job):
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                with fork.Pool(1) as pool:
                    pool.apply_async(time.sleep, [3600]).wait(0.2)
                for _ in range(10):
                    process = fork.Process(target=time.sleep, args=[3600])
                    process.start(); process.terminate(); process.join()
                if (pid := os.fork()) == 0: sys.exit(3)
                assert os.waitpid(pid, 0)[1] >> 8 == 3
                with ProcessPoolExecutor(1, fork) as pool:
                    return pool.submit(ask).result()
            worker = client.work(NAME, handle)
            threading.Thread(target=lambda: (print(result(1)), worker.stop())).start()
            worker.wait()
        """)
        self.assertEqual(self.output(child), "True")

    @unittest.skipUnless(has("gevent"), "gevent is not installed")
    def test_the_greenlets_that_a_child_inherits_do_not_end_it(self) -> None:
        self.fill("waits", "forks")
        source = """
            waiting, forked = threading.Event(), threading.Event()
            def handle(job):
                if job.payload == "waits":
                    waiting.set()
                    return forked.wait()
                waiting.wait()
                pid = os.fork()
                forked.set()
                time.sleep(0.1)
                if pid == 0: sys.exit(7)
                print(os.waitpid(pid, 0)[1] >> 8)
                worker.stop()
            worker = client.work(NAME, handle, concurrency=2)
            worker.wait()
        """
        output, errors = self.program(source, GEVENT).communicate(timeout=LIMIT_SECONDS)
        self.assertEqual(output.strip(), "7")
        self.assertNotIn("Traceback", errors)

    def test_a_child_may_get_the_id_of_a_dead_ancestor(self) -> None:
        child = self.program("""
            client.call("users")
            first = os.getpid()
            if os.fork() == 0:
                os.getpid = lambda: first
                print("users" in client.call("users"))
                os._exit(0)
            os.wait()
        """)
        self.assertEqual(self.output(child), "True")

    def test_a_child_does_not_keep_the_connections_of_its_dead_parent(self) -> None:
        child = self.program("""
            serve(print)
            if os.fork() == 0: print("forked")
            time.sleep(3600)
        """)
        self.assertEqual([self.line(child), self.workers("process")], ["forked", 1])
        child.kill()
        self.until(lambda: self.workers("process") == 0)

    @unittest.skipUnless(has("gunicorn"), "gunicorn is not installed")
    @unittest.skipUnless(has("gevent"), "gevent is not installed")
    def test_gunicorn(self) -> None:
        application = """
client.call("queue.set", {"queue": NAME})
def application(environ, start):
    start("200 OK", [])
    return [result(b"through")]
"""
        self.fill()
        self.client.work(self.name, lambda job: job.payload)
        for options in ([], ["--preload"], ["--preload", "--threads=4"], ["--preload", "--worker-class=gevent"]):
            with (
                self.subTest(options),
                tempfile.TemporaryDirectory() as folder,
                socket.create_server(("127.0.0.1", 0)) as listener,
            ):
                Path(folder, "site_of_test.py").write_text(PRELUDE + application)
                Path(folder, "settings.py").write_text("control_socket_disable = True")
                words = [f"--bind=fd://{listener.fileno()}", f"--chdir={folder}", f"--config={folder}/settings.py"]
                self.start("-m", "gunicorn", *words, *options, "site_of_test", files=(listener.fileno(),))
                with closing(HTTPConnection("127.0.0.1", listener.getsockname()[1], LIMIT_SECONDS)) as http:
                    http.request("GET", "/")
                    self.assertEqual(http.getresponse().read(), b"through")


class Threads(Case):
    def test_more_handlers_and_callers_run_at_once_than_files_may_be_open(self) -> None:
        count = 1000
        self.fill()
        source = f"""
            from concurrent.futures import ThreadPoolExecutor
            N = {count}
            together = threading.Barrier(N)
            client.work(NAME, lambda _: together.wait(), concurrency=N)
            serve(lambda _: together.wait(), concurrency=N)
            with client, ThreadPoolExecutor(N) as pool:
                print(len(set(pool.map(result, range(N)))))
                print(len(set(pool.map(lambda _: client.call("process", deadline_ms=60_000)["result"], range(N)))))
        """
        self.assertEqual(self.output(self.program(source, FEW_FILES)).split(), [str(count)] * 2)

    def test_a_finalizer_that_runs_in_the_loop_does_not_block_it(self) -> None:
        self.fill()
        child = self.program("""
            import gc
            class Session:
                def __del__(self):
                    worker.stop()
                    try: client.call("users")
                    except RuntimeError as error: print("finalizer" in str(error))
            worker = client.work(NAME, print)
            gc.disable()
            session = Session(); session.cycle = session; del session
            client._brokers.loop.soon(gc.collect)
            worker.wait()
        """)
        self.assertEqual(self.output(child), "True")

    def test_a_lack_of_files_is_named(self) -> None:
        source = """
            client.call("users")
            other, files = compasso.Client(key=os.environ["KEY"]), []
            try:
                while True: files.append(os.dup(0))
            except OSError: pass
            try: other.call("users", deadline_ms=3_600_000)
            except compasso.CallError as error: print(error)
        """
        self.assertIn("ulimit -n", self.output(self.program(source, FEW_FILES)))

    @unittest.skipUnless(has("gevent"), "gevent is not installed")
    def test_greenlets_work_serve_and_subscribe_together(self) -> None:
        self.fill()
        source = """
            import gevent
            together = threading.Barrier(4)
            def handle(job):
                time.sleep(0.1)
                return client.call("process")["result"]
            serve(lambda _: together.wait(), concurrency=4)
            client.work(NAME, handle, concurrency=4)
            heard = gevent.spawn(next, client.subscribe(NAME))
            print(sorted(one.get() for one in [gevent.spawn(result, 7) for _ in range(4)]), heard.get()["payload"])
            gevent.spawn(os.kill, os.getpid(), signal.SIGTERM)
            client.wait()
        """
        self.assertEqual(self.output(self.program(source, GEVENT)), "[0, 1, 2, 3] 7")

    @unittest.skipUnless(has("gevent"), "gevent is not installed")
    def test_a_client_that_is_older_than_the_patch_of_gevent_goes_on(self) -> None:
        self.fill()
        child = self.program(f"""
            client.call("users")
            {GEVENT}
            import gevent
            client.work(NAME, lambda job: time.sleep(0.1) or job.payload, concurrency=4)
            print([one.get() for one in [gevent.spawn(result, n) for n in range(4)]])
        """)
        self.assertEqual(self.output(child), "[0, 1, 2, 3]")


class Signals(Case):
    def stopping(self, signals: int = 1) -> "subprocess.Popen[str]":
        """A worker that has got signals while its handler waits for the standard input."""
        child = self.program(f"""
            def handle(job):
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                for number in [signal.SIGTERM, signal.SIGINT][:{signals}]: os.kill(os.getpid(), number)
                worker._stopping.wait()
                print("stopping")
                return os.read(0, 100).decode()
            worker = client.work(NAME, handle, batch=10)
            worker.wait()
        """)
        self.assertEqual(self.line(child), "stopping")
        time.sleep(0.6)
        return child

    def test_signals_at_one_moment_let_the_running_job_end_and_release_the_others(self) -> None:
        first, second = self.fill(1, 2)
        child = self.stopping(signals=2)
        _, errors = child.communicate("ended", LIMIT_SECONDS)
        self.assertEqual([child.returncode, self.job(first).get("result")], [0, "ended"])
        self.assertEqual([self.job(second)[field] for field in ("state", "attempt")], ["waiting", 0])
        self.assertEqual(errors.count("a second signal"), 1)

    def test_a_signal_that_is_passed_on_does_not_end_a_program_whose_idle_worker_has_stopped(self) -> None:
        self.fill()
        child = self.program("""
            def interrupt():
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                os.kill(os.getpid(), signal.SIGTERM)
                while not worker._ended.is_set: time.sleep(0.01)
                time.sleep(0.1)
                os.kill(os.getpid(), signal.SIGTERM)
            compasso._signals.SAME_SIGNAL_SECONDS = 2
            worker = client.work(NAME, print)
            threading.Thread(target=interrupt).start()
            worker.wait()
        """)
        self.output(child)

    def test_a_later_signal_releases_the_running_job(self) -> None:
        [n] = self.fill(1)
        child = self.stopping()
        child.send_signal(signal.SIGINT)
        self.assertEqual(child.wait(LIMIT_SECONDS), 0)
        self.assertEqual([self.job(n)[field] for field in ("state", "attempt")], ["waiting", 0])
