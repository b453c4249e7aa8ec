"""Payloads and results that travel in pieces, as in src/client/large. Read call.py first.

src/services/queues/uploads/README.md has the invariants H1 to H7. This package adds:

- A value is large exactly if the servers would refuse it within a request.
- Neither the loop nor a program's event loop converts a value to or from JSON.
- A transfer that has ended holds no part of a budget, and sends nothing more but `upload:end`.
"""
