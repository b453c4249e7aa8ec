"""The type parameters of queues and jobs. Where a program leaves them out, as in `job: Job`, they are Any."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, Union

# `typing` has defaults only since Python 3.13. Type checkers bring their own `typing_extensions`.
if TYPE_CHECKING:
    from typing_extensions import TypeVar

    Payload = TypeVar("Payload", default=Any)
    Result = TypeVar("Result", default=Any)
else:
    from typing import TypeVar

    Payload = TypeVar("Payload")
    Result = TypeVar("Result")

# The types of another queue.
Next = TypeVar("Next")
NextResult = TypeVar("NextResult")


class Nothing(Generic[Next]):
    """It has no instances."""


# A payload whose type follows from its queue. mypy looks at an argument last if its type mentions a function.
# Otherwise it would take the literal of a TypedDict for a plain dict, and refuse it.
PayloadOf = Union[Next, Nothing[Callable[[Next], None]]]  # noqa: UP007
