"""The *lease renewer* is a process that looks after leases while a handler keeps the loop from running.

A thread cannot do that: one call into C may hold the interpreter's lock, and under gevent the loop is only a greenlet.
The worker's process runs renewer.py and process.py, the renewer runs main.py and stand_in.py, and board.py joins them.
"""
