"""The jobs of one take, as in src/client/queues/lease. Read states.py first; lease.py joins the parts."""
