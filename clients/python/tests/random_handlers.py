"""Workers for the random programs of sim/amqp/handlers, which test/e2e/clients/python-handlers.test.ts starts.

The arguments are "threads" or "asyncio", the broker, and the file that gets a line whenever an effect begins or lands.
"""

import asyncio
import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, cast

from support_threads import InThread, drive

import compasso
from compasso import CallError, Cancelled, Data, JobError, aio

STYLE, BROKER, LEDGER = sys.argv[1:]
ACT = {"kind": "run", "ms": 1, "fails": False, "hangs": False, "heeds": False}
client: Any = (compasso if STYLE == "threads" else aio).Client(BROKER)


def note(event: str, path: str, id: str) -> None:
    with open(LEDGER, "a") as file:
        file.write(json.dumps({"event": event, "path": path, "id": id, "at": time.time_ns() // 10**6}) + "\n")


@contextmanager
def noting(effect: Data, path: str, id: str) -> Iterator[None]:
    note("begins", path, id)
    try:
        yield
    finally:
        note("lands", path, id)
    if effect["fails"]:
        raise JobError("declined", final=effect["kind"] == "step")
    note("completes", path, id)


def perform_in_thread(effect: Data, path: str, caller: Any) -> None:
    with noting(effect, path, caller.id):
        if not effect["heeds"]:
            time.sleep(effect["ms"] / 1000)
        elif caller.signal.wait(None if effect["hangs"] else effect["ms"] / 1000):
            raise InterruptedError


async def perform_in_task(effect: Data, path: str, caller: Any) -> None:
    with noting(effect, path, caller.id):
        work = asyncio.Future[None]() if effect["hangs"] else asyncio.create_task(asyncio.sleep(effect["ms"] / 1000))
        while not work.done():
            if effect["heeds"] and caller.signal.is_set():
                raise InterruptedError
            # The time limit of a run cancels its task.
            with nullcontext() if effect["heeds"] else suppress(asyncio.CancelledError):
                await asyncio.wait([work], timeout=0.02)


perform: Callable[[Data, str, Any], Any] = perform_in_thread if STYLE == "threads" else perform_in_task


async def run_effect(job: aio.WorkflowContext[Data], effect: Data, path: str) -> None:
    await job.run(path, partial(perform, effect, path), attempts=2, backoff_ms=300, timeout_ms=effect.get("timeoutMs"))


async def run(job: aio.WorkflowContext[Data], program: Data, path: str) -> None:
    parts = [partial(run, job, part, f"{path}.{index}") for index, part in enumerate(program.get("parts", ()))]
    body, undo = (partial(run, job, program.get(name, {}), path + name[0]) for name in ("body", "undo"))
    match program["kind"]:
        case "run":
            await run_effect(job, program, path)
        case "step":
            await job.step(path, client.queue("steps"), {"program": program, "path": path})
        case "child":
            await job.step(path, client.workflow("children"), {"program": program["body"], "path": f"{path}b"})
        case "sleep":
            await job.sleep(path, program["ms"])
        case "wait":
            try:
                await job.wait_for(program["name"], timeout_ms=program.get("timeoutMs"))
            except CallError as error:
                if error.code != "wait_timeout":
                    raise
            else:
                await run_effect(job, ACT, path)
        case "race":
            await job.race(*(part() for part in parts))
        case "all":
            await job.all(*(part() for part in parts))
        case "shield":
            await job.shield(body())
        case "sequence":
            for part in parts:
                await part()
        case "loop":
            for turn in range(program["times"]):
                await run(job, program["body"], f"{path}#{turn}")
        case "saga":
            try:
                await body()
            except Exception as error:
                await undo()
                if isinstance(error, Cancelled) or not program["recovers"]:
                    raise
        case "finally":
            try:
                await body()
            finally:
                await undo()


def handle(job: Any) -> Any:
    program, path = job.payload["program"], job.payload["path"]
    return drive(run(cast(Any, InThread(job)), program, path)) if STYLE == "threads" else run(job, program, path)


def start_workers() -> Any:
    options = {"concurrency": 100, "on_error": lambda *_: None}
    for name in ("roots", "children"):
        client.workflow(name).work(handle, **options)
    client.queue("steps").work(lambda job: perform(job.payload["program"], job.payload["path"], job), **options)
    print("working")
    return client.wait()


async def main() -> None:
    await start_workers()


if STYLE == "threads":
    start_workers()
else:
    asyncio.run(main())
