"""Runs clients/workflow-cases.json, all side by side. test/e2e/clients/workflow-cases.ts explains the commands."""

import asyncio
import json
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from support import KEY, Case

from compasso import Client, Data, Workflow, aio

CASES = json.loads((Path(__file__).parents[2] / "workflow-cases.json").read_bytes())["cases"]
Commands = list[Any]


class Scene:
    """One run of a case. Its subclasses have the handlers."""

    working: Any
    handle: Callable[..., Any]

    def __init__(self, test: Case, case: Data) -> None:
        self.test, self.case = test, case
        self.until = partial(test.until, pause=0.5)
        self.prefix = f"w{uuid.uuid4().hex[:8]}"
        self.notes: list[str] = []
        self.workers: list[Any] = []
        self.stops: list[threading.Thread] = []
        self.is_released = False

    def call(self, function: Callable[..., Any], *values: Any, **options: Any) -> Any:
        """Calls a method of the library under test, and waits for it."""
        return function(*values, **options)

    def play(self) -> None:
        try:
            for queue, settings in self.case["queues"].items():
                self.test.client.call(
                    "queue.set", {"queue": self.prefix + queue, "attempts": 3, "backoff_ms": 0, **settings}
                )
            for command in self.case["script"]:
                self.obey(command)
            if "notes" in self.case:
                self.test.assertEqual(self.notes, self.case["notes"])
        finally:
            self.call(self.working.close, 0)

    def obey(self, command: Any) -> None:
        client = self.test.client
        match command:
            case "add", queue, *rest:
                handle = self.handle_of(client, queue)
                add = partial(handle.start, uuid.uuid4().hex) if isinstance(handle, Workflow) else handle.add
                add(rest[0] if rest else None, **dict(*rest[1:]))
            case "work", queue, *options:
                handler = partial(self.handle, self.case["handlers"][queue])
                self.workers.append(self.call(self.handle_of(self.working, queue).work, handler, **dict(*options)))
            case ("drop" | "retry") as action, queue, index:
                client.call(f"queue.{action}", {"queue": self.prefix + queue, "jobs": [self.number(queue, index)]})
            case ["release"]:
                self.is_released = True
            case ("stop" | "close") as how, *grace:
                for stop in [self.working.close] if how == "close" else [worker.stop for worker in self.workers]:
                    self.stops.append(threading.Thread(target=self.call, args=(stop, *grace), daemon=True))
                    self.stops[-1].start()
                self.until(lambda: all(worker._stopping.is_set() for worker in self.workers))
            case ["stopped"]:
                self.until(lambda: not any(stop.is_alive() for stop in self.stops))
            case "sleep", ms:
                time.sleep(ms / 1000)
            case "noted", text, *times:
                self.until(lambda: self.notes.count(text) >= max(times, default=1))
            case "warned", text:
                self.until(lambda: any(text in line and self.prefix in line for line in self.test.log.lines))
            case "stored", queue, payloads:
                self.test.assertEqual(self.test.payloads(self.prefix + queue), payloads)
            case "job", queue, index, state, fields:
                read = partial(client.call, "queue.job", {"queue": self.prefix + queue, "n": self.number(queue, index)})
                self.until(lambda: read()["state"] in (state, "done"))
                story, wanted = read(), {**fields, "state": state}
                self.test.assertIn(wanted.pop("error", ""), story.get("error") or "")
                self.test.assertEqual({name: story.get(name) for name in wanted}, wanted, story)
            case _:
                raise ValueError(f"there is no command {command}")

    def handle_of(self, client: Any, queue: str) -> Any:
        return (client.workflow if self.case["queues"][queue].get("workflow") else client.queue)(self.prefix + queue)

    def number(self, queue: str, index: int) -> Any:
        self.until(lambda: len(self.test.payloads(self.prefix + queue)) > index)
        return self.test.client.call("history", {"channel": self.prefix + queue})["items"][index]["n"]

    def step(self, job: Any, name: str, queue: str, payload: Any, *options: Data) -> Any:
        return job.step(name, self.working.queue(self.prefix + queue), payload, **dict(*options))

    def holds(self, job: Any, wanted: Data) -> bool:
        return wanted.items() <= {"attempt": job.attempt, "payload": job.payload, "released": self.is_released}.items()

    def evaluate(self, job: Any, command: Any) -> Any:
        """The commands of a handler that do not wait."""
        match command:
            case "note", text:
                return self.notes.append(text)
            case ["payload"]:
                return job.payload
            case ["fail"]:
                raise RuntimeError("a failure")
        raise ValueError(f"there is no command {command}")


class Threads(Scene):
    def play(self) -> None:
        self.working = Client(key=KEY)
        super().play()

    def handle(self, commands: Commands, job: Any) -> Any:
        return [self.perform(job, command) for command in commands][-1]

    def perform(self, job: Any, command: Any) -> Any:
        match command:
            case "step", *values:
                return self.step(job, *values)
            case "all", count, queue:
                return job.gather(*(partial(self.step, job, str(i), queue, i) for i in range(count)))
            case "try", *inner:
                try:
                    return self.handle(inner, job)
                except Exception as error:
                    self.notes.append(f"caught {getattr(error, 'code', error)}")
            case "if", wanted, *inner:
                return self.handle(inner, job) if self.holds(job, wanted) else None
            case ["persist"]:
                self.until(lambda: self.is_released)
            case ["hold"]:
                self.until(lambda: self.is_released or job.signal.is_set())
                if job.signal.is_set():
                    self.notes.append("signalled")
            case _:
                return self.evaluate(job, command)


class Tasks(Scene):
    def play(self) -> None:
        async def main(play: Callable[[], None]) -> None:
            self.loop = asyncio.get_running_loop()
            await asyncio.to_thread(play)

        self.working = aio.Client(key=KEY)
        asyncio.run(main(super().play))

    def call(self, function: Callable[..., Any], *values: Any, **options: Any) -> Any:
        async def run() -> Any:
            result = function(*values, **options)
            return await result if asyncio.iscoroutine(result) else result

        return asyncio.run_coroutine_threadsafe(run(), self.loop).result()

    async def handle(self, commands: Commands, job: Any) -> Any:
        return [await self.perform(job, command) for command in commands][-1]

    async def gather(self, steps: list[Any]) -> Any:
        return await asyncio.gather(*steps)

    async def perform(self, job: Any, command: Any) -> Any:
        match command:
            case "step", *values:
                return await self.step(job, *values)
            case "begin", *values:
                self.task = asyncio.create_task(self.step(job, *values))
            case "all", count, queue:
                return await self.gather([self.step(job, str(i), queue, i) for i in range(count)])
            case "try", *inner:
                try:
                    return await self.handle(inner, job)
                except Exception as error:
                    self.notes.append(f"caught {getattr(error, 'code', error)}")
            case "if", wanted, *inner:
                return await self.handle(inner, job) if self.holds(job, wanted) else None
            case ["hold" | "persist"]:
                try:
                    while not self.is_released:
                        await asyncio.sleep(0.1)
                except asyncio.CancelledError:
                    self.notes.append("signalled")
                    raise
            case _:
                return self.evaluate(job, command)


class TaskGroups(Tasks):
    """The other way to write `all`."""

    async def gather(self, steps: list[Any]) -> Any:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(step) for step in steps]
        return [task.result() for task in tasks]


class Workflows(Case):
    def test_cases(self) -> None:
        scenes: list[Scene] = [Tasks(self, case) for case in CASES]
        scenes += [Threads(self, case) for case in CASES if not case.get("needsAsync")]
        scenes += [TaskGroups(self, case) for case in CASES if "['all'" in str(case)]
        with ThreadPoolExecutor(len(scenes)) as pool:
            for scene, run in [(scene, pool.submit(scene.play)) for scene in scenes]:
                with self.subTest(f"{type(scene).__name__}: {scene.case['name']}"):
                    run.result()
