"""The steps of workflows, as in docs/workflows.md. Read steps.py first."""
