"""Which wait of a workflow gets which signal. test/sim/workflows/signals.test.ts has the same shapes.

The handler hears each signal once, and those of one name in their order. A later replay hears the same, and no function
of a run is called twice.
"""

import time
from collections.abc import Awaitable, Callable
from typing import Any

import test_workflow_handle as handle
from support import LIMIT_MS
from test_workflow_handle import DAY, Context

from compasso import RunContext, Workflow


class Tools:
    def __init__(self, job: Context, flows: Workflow, calls: list[str]) -> None:
        self.job, self._flows, self._calls = job, flows, calls

    async def wait(self) -> Any:
        return await self.job.wait_for("note")

    async def race(self) -> Any:
        """Races a wait against a sleep, which leaves a slow machine enough time to store the wait."""
        return await self.job.race(self.wait(), self.job.sleep("pause", 300))

    async def work(self, *signals: Any) -> None:
        """A run during which these signals arrive."""

        def send(run: RunContext) -> None:
            self._calls.append(run.id)
            for value in signals:
                self._flows.signal("a", "note", value)

        await self.job.run("work", send)


async def between_two_races(tools: Tools) -> Any:
    first = await tools.race()
    await tools.work(1)
    await tools.work()
    return [first, await tools.wait(), await tools.race()]


async def a_burst_after_lost_races(tools: Tools) -> Any:
    for _ in range(3):
        await tools.race()
    await tools.work(1, 2, 3, 4, 5)
    return [await tools.job.wait_for("note", timeout_ms=DAY) for _ in range(5)] + [await tools.race()]


async def before_the_next_round(tools: Tools) -> Any:
    tools.job.payload["round"] += 1
    if tools.job.payload["round"] > 1:
        return [await tools.wait(), await tools.wait(), await tools.race()]
    for _ in range(2):
        await tools.race()
    await tools.work(1, 2)
    tools.job.begin_again({**tools.job.payload, "at": time.time()})


async def several_waits_together(tools: Tools) -> Any:
    heard = []
    for first in (1, 4):
        waits = (tools.wait() for _ in range(3))
        heard += (await tools.job.all(*waits, tools.work(first, first + 1, first + 2)))[:3]
    return [*heard, await tools.race()]


async def a_wait_beside_a_longer_branch(tools: Tools) -> Any:
    async def longer() -> None:
        await tools.work()
        await tools.work(1)

    return [(await tools.job.all(tools.wait(), longer()))[0], await tools.race()]


async def branches_that_each_need_a_signal(tools: Tools) -> Any:
    async def later() -> Any:
        await tools.work()
        await tools.work(1)
        await tools.work(2)
        return await tools.wait()

    return await tools.job.all(tools.wait(), later())


async def a_flag_that_ends_a_loop(tools: Tools) -> Any:
    heard: list[Any] = []

    async def listen() -> None:
        heard.append(await tools.wait())

    async def loop() -> Any:
        await tools.work()
        await tools.work(1)
        while not heard:
            await tools.work()
        return await tools.race()

    last = (await tools.job.all(listen(), loop()))[1]
    return [*heard, last]


async def a_value_that_only_the_next_payload_has(tools: Tools) -> Any:
    if tools.job.payload["round"] > 0:
        return [*tools.job.payload["heard"], await tools.race()]
    heard: list[Any] = []

    async def listen() -> None:
        heard.append(await tools.wait())

    async def work() -> None:
        await tools.work()
        await tools.work(1)
        tools.job.begin_again({"round": 1, "heard": heard})

    await tools.job.all(listen(), work())


SHAPES: dict[Callable[[Tools], Awaitable[Any]], list[Any]] = {
    between_two_races: [None, 1, None],
    a_burst_after_lost_races: [1, 2, 3, 4, 5, None],
    before_the_next_round: [1, 2, None],
    several_waits_together: [1, 2, 3, 4, 5, 6, None],
    a_wait_beside_a_longer_branch: [1, None],
    branches_that_each_need_a_signal: [1, 2],
    a_flag_that_ends_a_loop: [1, None],
    a_value_that_only_the_next_payload_has: [1, None],
}


class Signals(handle.Scene):
    def test_the_races_and_branches_of_the_job(self) -> None:
        """The shapes run side by side."""
        checks = [self.begin(shape) for shape in SHAPES]
        for (shape, expected), heard in zip(SHAPES.items(), checks, strict=True):
            with self.subTest(shape.__name__):
                self.assertEqual(heard(), [expected] * 2)

    def begin(self, shape: Callable[[Tools], Awaitable[Any]]) -> Callable[[], Any]:
        flows = self.flows(f"-{list(SHAPES).index(shape)}", attempts=1)
        calls: list[str] = []

        async def handler(job: Context) -> Any:
            heard = await shape(Tools(job, flows, calls))
            first = await job.run("note", lambda _: heard)
            await job.sleep("replay", DAY)
            return [first, heard]

        def finish() -> Any:
            flows.skip_wait("a", "replay", deadline_ms=LIMIT_MS)
            result = self.finish(flows)
            self.assertEqual(len(set(calls)), len(calls))
            return result

        self.work(flows, handler)
        flows.start("a", {"round": 0})
        return finish


class Threads(handle.InThreads, Signals):
    pass


class Tasks(handle.InTasks, Signals):
    pass


del Signals
