"""Renders saved figures into the marked blocks of a page. It reads no file and no clock.

A block lies between `<!-- generated: NAME -->` and `<!-- end -->`. That of a section without figures is left as it is.
"""

import re
from collections.abc import Mapping
from typing import TypedDict

from .sections import SECTIONS
from .tables import Block, Comparison, Figures, number, table

BLOCK = re.compile(r"(<!-- generated: ([\w-]+) -->\n).*?(<!-- end -->)", re.DOTALL)


class Origin(TypedDict):
    """The binary that was measured, the commit of the benchmarks, the machine, and PostgreSQL's settings."""

    tarball: str
    sha256: str
    version: str
    commit: str
    machine: str
    postgresql: list[str]


class Run(TypedDict):
    command: str
    figures: Figures


class Saved(TypedDict):
    """The file of a section."""

    origin: Origin
    runs: list[Run]


def render(saved: Mapping[str, Saved]) -> tuple[dict[str, str], list[str]]:
    """Returns the text of each block, and the reasons why the figures are not those of one binary on one machine."""
    blocks: dict[str, Block] = {}
    problems = []
    for name, section in SECTIONS.items():
        try:
            if name in saved:
                words = saved[name]["runs"][0]["command"].split()
                options = [words[words.index(option) + 1] for option in section.options]
                blocks[name] = section.render(*(run["figures"] for run in saved[name]["runs"]), *options)
        except (ArithmeticError, LookupError, StopIteration, TypeError, ValueError) as error:
            problems.append(f"The saved figures of `{name}` are incomplete: {error!r}.")

    if missing := [name for name in SECTIONS if name not in blocks]:
        problems.append(f"Not measured with this binary, so their figures come from other builds: {', '.join(missing)}.")
    origins = {name: saved[name]["origin"] for name in blocks}
    problems += differences("binaries", {name: origin["sha256"][:12] for name, origin in origins.items()})
    problems += differences("machines", {name: origin["machine"] for name, origin in origins.items()})
    if not blocks:
        return {}, problems

    texts = {}
    for name, block in blocks.items():
        commands = "\n".join(run["command"] for run in saved[name]["runs"])
        texts[name] = "\n\n".join([f"```sh\n{commands}\n```", *block.parts])

    warnings = [f"> **Warning.** {problem}" for problem in problems]
    texts["summary"] = "\n\n".join([*warnings, *summary(blocks, list(origins.values()))])
    texts["headline"] = "\n\n".join([*warnings, *headline(blocks, list(origins.values()))])
    return texts, problems


def fill(page: str, texts: Mapping[str, str]) -> str:
    return BLOCK.sub(lambda block: f"{block[1]}\n{texts[block[2]]}\n\n{block[3]}" if block[2] in texts else block[0], page)


def differences(what: str, of_section: Mapping[str, str]) -> list[str]:
    groups: dict[str, list[str]] = {}
    for name, value in of_section.items():
        groups.setdefault(value, []).append(name)

    listed = "; ".join(f"{value} ({', '.join(names)})" for value, names in groups.items())
    return [f"The sections come from different {what}: {listed}."] if len(groups) > 1 else []


def summary(blocks: Mapping[str, Block], origins: list[Origin]) -> list[str]:
    ranked = worst_first(blocks)
    sources = dict.fromkeys(
        f"Measured with the binary of `{origin['tarball']}` ({origin['version']}, SHA-256 `{origin['sha256'][:12]}`) on RocksDB, "
        f"by the benchmarks of commit `{origin['commit']}`, on {origin['machine']}."
        for origin in origins
    )
    settings = dict.fromkeys(f"PostgreSQL runs with `{'`, `'.join(origin['postgresql'])}`." for origin in origins)
    losses = sum(comparison.ratio > 1 for comparison, _ in ranked)
    lead = f"Meridian is slower than PostgreSQL in {losses} of these {len(ranked)} comparisons. The worst comes first."
    return [*sources, *settings, lead, ranking(ranked, "")]


def headline(blocks: Mapping[str, Block], origins: list[Origin]) -> list[str]:
    """The README's excerpt of the summary. It always includes the worst comparison."""
    ranked = worst_first(blocks)
    chosen = ranked[:1] + [line for line in ranked[1:] if line[0].is_headline]
    lead = (
        "Three nodes without commit wait, [compared with PostgreSQL](docs/benchmarks.md) with two synchronous standbys, unless a row "
        f"says otherwise. All servers and clients share {origins[0]['machine']}. The worst comes first."
    )
    return [lead, ranking(chosen, "docs/benchmarks.md"), *(block.headline for block in blocks.values() if block.headline)]


def worst_first(blocks: Mapping[str, Block]) -> list[tuple[Comparison, str]]:
    """Each comparison with the anchor of its section."""
    lines = [(comparison, SECTIONS[name].anchor) for name, block in blocks.items() for comparison in block.comparisons]
    return sorted(lines, key=lambda line: -line[0].ratio)


def ranking(lines: list[tuple[Comparison, str]], page: str) -> str:
    rows = [
        [f"[{comparison.workload}]({page}#{anchor})", number(comparison.ratio), "**slower**" if comparison.ratio > 1 else "faster"]
        for comparison, anchor in lines
    ]
    return table(["Workload", "Multiple of PostgreSQL's time", "Meridian is"], rows)
