"""Keeps each request of Schemathesis on the path of its operation."""

from typing import Any

import schemathesis


@schemathesis.hook
def before_call(context: Any, case: Any, kwargs: Any) -> None:
    """Schemathesis takes ids from one answer for the next request, also an empty one, which the document does not allow in a path.

    It would leave that part out, and judge the answer of another operation.
    """
    for name, value in list(case.path_parameters.items()):
        if value == "":
            case.path_parameters[name] = "-"
