"""Fake embeddings for the vector stores' scripts, and an exact search to check their answers against."""

import math
import random
from collections.abc import Callable
from functools import cache
from typing import Any

DIMENSIONS = 24
LIMIT = 10
REQUIRED_RECALL = 0.85
TOPICS = 20

# Maps a query's text to the numbers and cosine distances of the LIMIT nearest documents.
Search = Callable[[str], list[tuple[int, float]]]


@cache
def embed(text: str) -> list[float]:
    """A unit vector. Texts with the same first word are close."""
    topic, own = random.Random(text.split()[0]), random.Random(text)
    vector = [topic.gauss(0, 1) + own.gauss(0, 0.7) for _ in range(DIMENSIONS)]
    length = math.hypot(*vector)
    return [component / length for component in vector]


def distance(left: str, right: str) -> float:
    return 1 - sum(a * b for a, b in zip(embed(left), embed(right), strict=True))


def shelf(number: int) -> str:
    """The metadata that filters test. It is independent of the topic."""
    return "top" if number % 3 else "bottom"


class Library:
    """The documents that a store should hold, and the plans of its searches."""

    def __init__(self, index: str) -> None:
        self.index = index
        self.texts = {number: f"topic{number % TOPICS} document {number}" for number in range(2400)}
        self.plans: list[str] = []

    def explain(self, _connection: Any, cursor: Any, statement: str, parameters: Any, *_rest: Any) -> None:
        """A listener for SQLAlchemy's before_cursor_execute. Explains each search in the session that runs it."""
        if "<=>" in statement:
            cursor.execute(f"EXPLAIN {statement}", parameters)
            self.plans.append("\n".join(row[0] for row in cursor.fetchall()))

    def rewrite(self) -> dict[int, str]:
        """Moves some documents to a new topic, and returns them."""
        changed = {number: f"revised document {number}" for number in range(60)}
        self.texts |= changed
        return changed

    def remove(self) -> list[int]:
        """Removes some rewritten and some original documents, and returns their numbers."""
        numbers = list(range(30, 130))
        for number in numbers:
            del self.texts[number]
        return numbers

    def check(self, search: Search, only_shelf: str | None = None, needs_index: bool = True) -> None:
        """Searches must return only current matching rows, in order, and find most of the nearest.

        The planner may scan the table if it expects a filter to match few rows, as it does for equality on a JSON field.
        """
        texts = {number: text for number, text in self.texts.items() if only_shelf in (None, shelf(number))}
        queries = ["topic0 document 40", "topic1 document 1", "revised document 50"]
        queries += [f"topic{topic} question" for topic in range(2, 14)]
        hits = 0
        for query in queries:
            self.plans.clear()
            found = search(query)
            numbers, distances = [number for number, _ in found], [reported for _, reported in found]

            [plan] = self.plans
            assert self.index in plan or not needs_index, f"the search does not use {self.index}:\n{plan}"
            assert len(found) == len(set(numbers) & set(texts)) == LIMIT, f"wrong rows for {query}: {found}"
            assert distances == sorted(distances), f"wrong order for {query}: {found}"
            # The tolerance allows for halfvec.
            assert all(abs(reported - distance(query, texts[n])) < 0.002 for n, reported in found), f"wrong distance: {found}"

            nearest = sorted((distance(query, text), number) for number, text in texts.items())[:LIMIT]
            hits += sum(number in numbers for _, number in nearest)

        recall = hits / (LIMIT * len(queries))
        print(f"{self.index}, {len(texts)} matching rows: recall {recall:.2f}", flush=True)
        assert recall >= REQUIRED_RECALL
