"""The steps of workflows, as in docs/reference/workflows.md. Read steps.py first."""
