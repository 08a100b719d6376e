"""Runs PostgreSQL's isolation specs on Meridian and on PostgreSQL, and reports how many permutations agree.

`jepsen specs --help` describes the options. A permutation agrees if the same steps wait, until the same later step, and
all steps end with the same command tags, rows and SQLSTATEs.
"""

import argparse
import hashlib
import json
import random
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

import tomllib

from spec_file import Spec, Step, parse
from spec_runner import Runner, Trace, connect, without_messages

DRIVERS = Path(__file__).parent
REASONS = DRIVERS.with_name("spec-differences.toml")
# The two groups of permutations, which are also the tables of the file of reasons.
BELOW, SERIALIZABLE = "below-serializable", "serializable"


@dataclass
class Tally:
    """Numbers of permutations, by group."""

    total: Counter[str] = field(default_factory=Counter)
    agreeing: Counter[str] = field(default_factory=Counter)
    # No reason excuses these.
    internal_errors: Counter[str] = field(default_factory=Counter)


def database_of(name: str) -> str:
    return "isolation_" + name.replace("-", "_")


def title(permutation: list[Step]) -> str:
    return " ".join(step.name for step in permutation)


def reference_traces(spec: Spec, permutations: list[list[Step]], arguments: argparse.Namespace) -> dict[str, Trace]:
    """PostgreSQL's traces by title. They are cached until the spec, the runner or PostgreSQL's version changes."""
    with connect(arguments.postgres, "postgres") as connection:
        inputs = (spec, (DRIVERS / "spec_runner.py").read_text(), connection.info.server_version)
    cache = arguments.cache / f"{spec.name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:16]}.json"
    traces: dict[str, Trace] = json.loads(cache.read_text()) if cache.exists() else {}

    missing = [permutation for permutation in permutations if title(permutation) not in traces]
    if missing:
        with closing(Runner(spec, database_of(spec.name), [arguments.postgres], is_postgres=True)) as runner:
            for permutation in missing:
                trace = traces[title(permutation)] = runner.run(permutation)
                if len(trace) < len(spec.script(permutation)):
                    sys.exit(f"{spec.name}: PostgreSQL did not finish {title(permutation)}: {trace}")

        arguments.cache.mkdir(parents=True, exist_ok=True)
        cache.write_text(json.dumps(traces))
    return traces


def describe_difference(script: list[Step], ours: Trace, theirs: Trace) -> str:
    lines = []
    for step, our, their in zip(script, ours, theirs, strict=False):
        lines.append(f"  {step.name}: {' '.join(step.sql.split()):.200}")
        if without_messages([our]) != without_messages([their]):
            for server, finished in (("Meridian  ", our), ("PostgreSQL", their)):
                results = {step.name: "waits"} | finished
                lines += [f"    ! {server} {name}: {result:.400}" for name, result in results.items()]
    return "\n".join(lines)


def compare(path: Path, arguments: argparse.Namespace) -> Tally:
    spec = parse(path.stem, path.read_text().replace("isolation_regression", database_of(path.stem)))
    permutations = [each for each in spec.permutations if not (arguments.skip_serializable and spec.is_serializable(each))]
    if arguments.sample and arguments.sample < len(permutations):
        permutations = random.Random(spec.name).sample(permutations, arguments.sample)
    tally = Tally()
    if not permutations:
        return tally

    references = reference_traces(spec, permutations, arguments)
    differences = []
    with closing(Runner(spec, database_of(spec.name), arguments.meridian, is_postgres=False)) as runner:
        for permutation in permutations:
            theirs = references[title(permutation)]
            ours = runner.run(permutation, theirs)

            group = SERIALIZABLE if spec.is_serializable(permutation) else BELOW
            tally.total[group] += 1
            if without_messages(ours) == without_messages(theirs):
                tally.agreeing[group] += 1
            else:
                tally.internal_errors[group] += any("ERROR XX" in result for each in ours for result in each.values())
                description = describe_difference(spec.script(permutation), ours, theirs)
                differences.append(f"permutation {title(permutation)}\n{description}\n")

    for group, total in tally.total.items():
        print(f"{spec.name:36}{tally.agreeing[group]:5} of {total:4}  {group}\n", end="", flush=True)
    if arguments.output:
        arguments.output.mkdir(parents=True, exist_ok=True)
        (arguments.output / f"{spec.name}.txt").write_text("\n".join(differences))
    return tally


def report(group: str, tallies: dict[str, Tally], arguments: argparse.Namespace) -> list[str]:
    """Prints a group's result, and returns the reasons to fail the run."""
    total = sum(tally.total[group] for tally in tallies.values())
    agreeing = sum(tally.agreeing[group] for tally in tallies.values())
    if not total:
        return []
    print(f"\n{group}: {agreeing} of {total} permutations agree: {agreeing / total:.1%}")

    failures = [f"{name} met an internal error" for name, tally in tallies.items() if tally.internal_errors[group]]
    reasons = tomllib.loads(REASONS.read_text())[group]
    differing = Counter({name: tally.total[group] - tally.agreeing[group] for name, tally in tallies.items()})
    for name, count in differing.most_common():
        if count:
            print(f"{count:5}  {name}: {reasons.get(name, 'NO REASON')}")
            if not reasons.get(name):
                failures.append(f"{name} differs, and [{group}] of {REASONS.name} gives no reason")
        elif name in reasons and not arguments.sample:
            print(f"{count:5}  {name}: agrees; remove its reason unless the difference depends on timing")

    if group == BELOW and 100 * agreeing / total < arguments.floor:
        failures.append(f"{agreeing / total:.2%} is below the floor of {arguments.floor}%")
    return failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("specs", type=Path)
    parser.add_argument("--meridian", type=int, action="append", required=True, metavar="PORT")
    parser.add_argument("--postgres", type=int, required=True, metavar="PORT")
    parser.add_argument("--cache", type=Path, required=True)
    parser.add_argument("--only", default="*")
    parser.add_argument("--sample", type=int)
    parser.add_argument("--skip-serializable", action="store_true")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--output", type=Path)
    parser.add_argument("--floor", type=float, default=0)
    arguments = parser.parse_args()

    paths = {}
    for pattern in arguments.only.split(","):
        matches = sorted(arguments.specs.glob(f"{pattern}.spec"))
        if not matches:
            sys.exit(f"there is no {pattern}.spec in {arguments.specs}")
        paths.update({path.stem: path for path in matches})

    with ThreadPoolExecutor(arguments.jobs) as pool:
        tallies = dict(zip(paths, pool.map(lambda path: compare(path, arguments), paths.values()), strict=True))
    if not any(tally.total for tally in tallies.values()):
        sys.exit("no permutation was selected")

    failures = report(BELOW, tallies, arguments) + report(SERIALIZABLE, tallies, arguments)
    sys.exit("\n".join(failures) or 0)


if __name__ == "__main__":
    main()
