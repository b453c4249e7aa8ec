"""Sends two tasks, and waits for their results: python call.py"""

from tasks import add

now = add.delay(2, 3)
later = add.apply_async((20, 22), countdown=2)

print("2 + 3 =", now.get(timeout=60))
print("20 + 22 =", later.get(timeout=60))
