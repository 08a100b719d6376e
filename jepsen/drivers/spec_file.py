"""Parses the spec files of PostgreSQL's isolation tests, whose format is described in src/test/isolation/README."""

import re
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field

# The session that runs a spec's own setup and teardown.
CONTROL = "(control)"
TOKEN = re.compile(r'#[^\n]*|\{[^}]*\}|\([^)]*\)|"[^"]*"|\w+')


@dataclass(frozen=True)
class Step:
    name: str
    session: str
    sql: str


@dataclass
class Spec:
    name: str
    sessions: list[str] = field(default_factory=lambda: [CONTROL])
    setup: list[Step] = field(default_factory=list)
    teardown: list[Step] = field(default_factory=list)
    permutations: list[list[Step]] = field(default_factory=list)

    def script(self, permutation: list[Step]) -> list[Step]:
        return self.setup + permutation + self.teardown

    def is_serializable(self, permutation: list[Step]) -> bool:
        pattern = re.compile(r"(?i)isolation(\s+level\s+|\s*(=|to)\s*'?)serializable")
        return any(pattern.search(step.sql) for step in self.script(permutation))


def parse(name: str, text: str) -> Spec:
    # Markers in parentheses only stabilize the order of isolationtester's output. We compare sets of finished steps.
    tokens = deque(token for token in TOKEN.findall(text) if token[0] not in "#(")
    spec = Spec(name)
    steps: dict[str, Step] = {}

    while tokens:
        keyword = tokens.popleft()
        session = spec.sessions[-1]
        if keyword == "session":
            spec.sessions.append(tokens.popleft().strip('"'))
        elif keyword in ("setup", "teardown"):
            blocks = spec.setup if keyword == "setup" else spec.teardown
            blocks.append(Step(f"{keyword} of {session}", session, tokens.popleft()[1:-1].strip()))
        elif keyword == "step":
            step_name = tokens.popleft().strip('"')
            steps[step_name] = Step(step_name, session, tokens.popleft()[1:-1].strip())
        elif keyword == "permutation":
            spec.permutations.append([])
        elif spec.permutations and keyword.strip('"') in steps:
            spec.permutations[-1].append(steps[keyword.strip('"')])
        else:
            raise ValueError(f"{name}: expected a keyword or the name of a step, found {keyword}")

    spec.teardown.sort(key=lambda step: step.session == CONTROL)
    if not spec.permutations:
        by_session = [[step for step in steps.values() if step.session == session] for session in spec.sessions]
        spec.permutations = list(interleavings(by_session))
    return spec


def interleavings(sessions: list[list[Step]]) -> Iterator[list[Step]]:
    if not any(sessions):
        yield []
    for index, steps in enumerate(sessions):
        if steps:
            for rest in interleavings([*sessions[:index], steps[1:], *sessions[index + 1 :]]):
                yield [steps[0], *rest]
