"""Lost connections, and handlers that block or end their process."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from support import LIMIT_SECONDS, PROXY, Case, worker_key

from compasso import Job


class Outages(Case):
    def test_a_subscriber_that_is_far_behind_outlives_its_proxy(self) -> None:
        self.fill()
        relay = self.relay(PROXY)
        child = self.program(f"""
            from concurrent.futures import ThreadPoolExecutor
            def publish(payload): client.call("publish", dict(channel=NAME, payload=payload))
            def repeat():
                while True: publish("new"); time.sleep(0.1)
            messages = compasso.Client(proxy="{relay.url}", key=os.environ["KEY"]).subscribe(NAME, live=True)
            list(ThreadPoolExecutor(20).map(publish, range(1200)))
            print("behind")
            sys.stdin.read()
            threading.Thread(target=repeat, daemon=True).start()
            print(any(one["payload"] == "new" for one in messages))
        """)
        self.assertEqual(self.line(child), "behind")
        relay.disconnect()
        time.sleep(3)
        self.assertEqual(self.output(child), "True")

    def test_a_client_that_many_threads_have_shared_goes_on_after_a_restart(self) -> None:
        self.fill()
        relay = self.relay()
        client = self.connect(relay.url)
        with ThreadPoolExecutor(40) as pool:
            list(pool.map(lambda _: client.call("queue.take", {"queue": self.name, "wait_ms": 500}), range(40)))
        relay.disconnect()
        self.assertIn("users", client.call("users"))

    def test_workers_tell_of_an_outage_and_of_its_end_and_keep_their_jobs(self) -> None:
        [n] = self.fill(1, lease_ms=2000, attempts=1)
        relay = self.relay()
        client = self.connect(relay.url, worker_key("away"))
        begun, may_end = threading.Event(), threading.Event()

        def handle(job: Job) -> bool:
            begun.set()
            may_end.wait()
            return job.signal.is_set()

        self.assertTrue(client.serve("away", print, concurrency=4).ready.wait(LIMIT_SECONDS))
        client.work(self.name, handle, concurrency=8)
        self.assertTrue(begun.wait(LIMIT_SECONDS))
        relay.is_down = True
        relay.disconnect()
        self.until(lambda: self.log.count("still trying") >= 2)
        relay.is_down = False
        self.until(lambda: self.job(n)["state"] == "leased")
        self.until(lambda: self.log.count("answers again") >= 2)
        may_end.set()
        self.assertEqual([self.result(n), self.log.count("still trying"), self.workers("away")], [False, 2, 1])


class Handlers(Case):
    def test_handlers_that_block_the_interpreter_in_turn_keep_their_leases(self) -> None:
        [n] = self.fill(None, lease_ms=3000, attempts=1)
        child = self.program("""
            import ctypes
            hold = ctypes.PyDLL(None).usleep
            client.work(NAME, lambda job: job.payload and hold(job.payload), concurrency=12).wait()
        """)
        self.result(n)
        self.fill(paused=True)
        numbers = self.fill(*[400_000] * 12)
        self.fill(paused=False)
        self.assertEqual(list(map(self.result, numbers)), [0] * 12)
        self.assertIsNone(child.poll())

    def test_a_job_that_ends_its_process_takes_no_others_with_it(self) -> None:
        numbers = self.fill("good", "bad", "good", "good", lease_ms=1000, attempts=2, backoff_ms=0)
        self.client.call("queue.take", {"queue": self.name, "max": 4})
        self.fill(lease_ms=3000)
        source = """
            def handle(job):
                time.sleep(0.1 if job.payload == "bad" else 0.3)
                if job.payload == "bad": os._exit(0)
            client.work(NAME, handle, concurrency=8).wait()
        """
        self.output(self.program(source))
        self.program(source)
        self.until(lambda: all(self.job(n)["state"] in ("done", "dead") for n in numbers))
        self.assertEqual([self.job(n)["state"] for n in numbers], ["done", "dead", "done", "done"])
