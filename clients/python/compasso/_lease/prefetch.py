"""How many jobs a worker with `ahead=True` prefetches, as in src/client/queues/lease/prefetch.ts."""

# A prefetched job begins within this time, or is released. A worker plans for half of it.
KEEP_SECONDS = 0.02
MOST_PREFETCHED = 16


def plan_prefetch(job_seconds: float, batch: int) -> int:
    """Each lease has one slot, so its prefetched jobs wait for its whole batch."""
    fitting = int(KEEP_SECONDS / 2 / max(job_seconds, 1e-6))
    return max(0, min(fitting + 1 - batch, MOST_PREFETCHED))
