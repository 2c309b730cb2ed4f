"""Stands in for the results that a preview does not know, and guesses what the code asks about them."""

from collections.abc import Hashable, Iterator, Sequence
from typing import Any, TypeVar

from .._cpython.frames import calling_instruction
from .scheduler import Scheduler

T = TypeVar("T")

Choices = dict[Hashable, int]  # for a question, the index of its answer. Other questions get their first answer.

_MOST_USES = 10_000  # between two results. A loop that takes a placeholder apart would never end.
_LENGTHS = (1, 0, 2, 3, 4)


class Guesses:
    """The answers on one way through the code. A question is a place in the code, so all rounds of a loop get the same answer."""

    def __init__(self, choices: Choices, scheduler: Scheduler) -> None:
        self._choices, self._scheduler, self._uses = choices, scheduler, 0
        self.questions: dict[Hashable, int] = {}  # in their order, each with the number of its answers
        self.has_guessed_shape = False  # a length or None, over which right code can fail too

    def result(self, step: Hashable) -> Any:
        """None is an answer of its own, because no object can see the question "is None"."""
        self._uses = 0
        return self.answer(step, (_Placeholder(self), None))

    def answer(self, question: Hashable, answers: Sequence[T]) -> T:
        self.count_use()
        self.questions[question] = len(answers)
        answer = answers[self._choices.get(question, 0)]
        self.has_guessed_shape |= answer is None or type(answer) is int
        return answer

    def count_use(self) -> None:
        self._uses += 1
        if self._uses > _MOST_USES:
            raise self._scheduler.abort(RuntimeError("a loop over a placeholder does not end"))


class _Placeholder(str):
    """Lets most code go on to its next step. It is a text, because any argument can be written as one."""

    _guesses: Guesses

    def __new__(cls, guesses: Guesses) -> "_Placeholder":
        self = super().__new__(cls, "0")
        self._guesses = guesses
        return self

    def _guess(self, answers: tuple[T, ...]) -> T:
        asker = calling_instruction(2)
        return self._guesses.answer((asker, answers), answers) if asker else answers[0]

    def _itself(self, *args: Any, **kwargs: Any) -> Any:
        self._guesses.count_use()
        return self

    def _likely(self, *args: Any) -> bool:
        return self._guess((True, False))

    def _unlikely(self, *args: Any) -> bool:
        return self._guess((False, True))

    def __getattr__(self, name: str) -> Any:
        if name[0] == "_" or name == "get_secret_value":
            raise AttributeError(name)
        return self._itself()

    def __len__(self) -> int:
        return self._guess(_LENGTHS)

    def __iter__(self) -> Iterator[Any]:
        return iter([self] * self._guess(_LENGTHS))

    def __format__(self, spec: str) -> str:
        return "0"

    __hash__ = str.__hash__
    __bool__ = __ne__ = _likely
    __eq__ = __lt__ = __le__ = __gt__ = __ge__ = __contains__ = _unlikely
    __getitem__ = __call__ = __deepcopy__ = __neg__ = __abs__ = __round__ = __or__ = __ror__ = _itself
    __add__ = __sub__ = __mul__ = __truediv__ = __floordiv__ = __mod__ = _itself
    __radd__ = __rsub__ = __rmul__ = __rtruediv__ = __rfloordiv__ = _itself
