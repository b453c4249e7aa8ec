"""How many jobs a worker with `ahead=True` takes ahead, as in src/client/queues/ahead.ts."""

# A job that is taken ahead begins within this time, or is released. A worker plans for half of it.
KEEP_SECONDS = 0.02
MOST_AHEAD = 16


def plan_ahead(job_seconds: float, batch: int) -> int:
    """Each lease has one place, so its jobs ahead wait for its whole batch."""
    fitting = int(KEEP_SECONDS / 2 / max(job_seconds, 1e-6))
    return max(0, min(fitting + 1 - batch, MOST_AHEAD))
