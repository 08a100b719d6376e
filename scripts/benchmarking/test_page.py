"""Tests of the rendering, on made-up figures: `python3 -B -m unittest discover -s scripts`."""

import contextlib
import io
import json
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import page, tables
from .main import PAGES, main
from .sections import SECTIONS

COMMAND = "jepsen bench --runs 3 --large-scale 20 --tpch-scale 3 --ranges 2000 --clock-error 5ms"


def saved(figures: tables.Figures, sha256: str = "a" * 64) -> page.Saved:
    settings = ["work_mem = 1MB", "jit = off"]
    origin = page.Origin(tarball="m.tar.gz", sha256=sha256, version="meridian 1", commit="c", machine="2 cores", postgresql=settings)
    return page.Saved(origin=origin, runs=[page.Run(command=COMMAND, figures=figures)])


def both(ours: list[float], theirs: list[float]) -> dict[str, list[float]]:
    return {tables.LEASEHOLDER: ours, tables.STANDBYS: theirs}


TIMES = {"quick, 9 rows, ms": both([1, 1, 1], [4, 4, 4]), "slow, 9 rows, ms": both([10, 80, 9], [10, 10, 1])}
RATES = {"interval 1": both([50], [100]), "interval 2": both([50], [100])}
LONGEST_INSERT = {"The longest insert into another table, s": both([500], [1])}


class Rendering(unittest.TestCase):
    def test_ratios_pair_the_samples_of_each_round(self) -> None:
        texts, _ = page.render({"everyday": saved(TIMES)})
        self.assertIn("| `slow` | 10.0 | 10.0 | 8.00 (1.00–9.00) |", texts["everyday"])

    def test_the_summary_ranks_times_and_rates_in_one_direction(self) -> None:
        large = saved({"step, s": both([1], [2])} | LONGEST_INSERT)
        texts, _ = page.render({"everyday": saved(TIMES), "queue": saved(RATES), "large": large})
        cells = [line.split(" | ")[1:] for line in texts["summary"].splitlines() if line.startswith("| [")]
        self.assertEqual(cells, [["8.00", "**slower** |"], ["2.00", "**slower** |"], ["1.41", "**slower** |"], ["0.50", "faster |"]])

    def test_the_readme_always_has_the_worst_comparison(self) -> None:
        large = saved({"bad, s": both([99], [1]), "good, s": both([1], [2])} | LONGEST_INSERT)
        texts, _ = page.render({"everyday": saved(TIMES), "large": large})
        self.assertIn("A table of 2,000,000 rows, in one run: bad", texts["headline"])
        self.assertNotIn("good", texts["headline"])

    def test_the_readme_takes_its_conditions_from_the_commands(self) -> None:
        queries = {"Q1": {tables.LEASEHOLDER: [2.0, 1.0], tables.ALONE: [2.0, 2.0]}}
        gaps = {"us-west": {"Kill, median": [1.0], "Kill, longest": [2.0]}}
        texts, _ = page.render({"tpc-h": saved(queries), "loss": saved(gaps)})
        self.assertIn("TPC-H at scale 3,", texts["headline"])
        self.assertIn("2,000 ranges and a clock error of 5 ms", texts["headline"])

    def test_the_summary_states_the_settings_of_postgresql_once(self) -> None:
        texts, _ = page.render({"everyday": saved(TIMES), "queue": saved(RATES)})
        self.assertEqual(texts["summary"].count("PostgreSQL runs with `work_mem = 1MB`, `jit = off`."), 1)

    def test_different_binaries_are_reported_on_both_pages(self) -> None:
        texts, problems = page.render({"everyday": saved(TIMES), "queue": saved(RATES, "b" * 64)})
        problem = "The sections come from different binaries: aaaaaaaaaaaa (everyday); bbbbbbbbbbbb (queue)."
        for found in [problems, texts["summary"], texts["headline"]]:
            self.assertIn(problem, found)

    def test_incomplete_figures_spare_the_other_sections(self) -> None:
        texts, problems = page.render({"everyday": saved(TIMES), "queue": saved({"interval 1": {tables.LEASEHOLDER: [1]}})})
        self.assertEqual(set(texts), {"everyday", "summary", "headline"})
        self.assertIn("`queue` are incomplete", problems[0])

    def test_only_the_blocks_of_measured_sections_change(self) -> None:
        kept = "prose\n<!-- generated: queue -->\nold\n<!-- end -->\n"
        texts, _ = page.render({"everyday": saved(TIMES)})
        filled = page.fill(f"{kept}<!-- generated: everyday -->\nstale\n<!-- end -->\n{kept}", texts)

        self.assertTrue(filled.startswith(kept) and filled.endswith(kept))
        self.assertIn("jepsen bench --runs 3", filled)
        self.assertNotIn("stale", filled)
        self.assertEqual(page.fill(filled, texts), filled)

    def test_every_section_has_a_block_under_its_heading(self) -> None:
        manual, readme = (path.read_text() for path in PAGES)
        self.assertEqual([block[2] for block in page.BLOCK.finditer(readme)], ["headline"])

        anchors = {}
        for block in page.BLOCK.finditer(manual):
            heading = [line for line in manual[: block.start()].splitlines() if line.startswith("#")][-1]
            anchors[block[2]] = heading.strip("# ").lower().replace(" ", "-")
        self.assertEqual(anchors, {"summary": "benchmarks"} | {name: section.anchor for name, section in SECTIONS.items()})


class ExitStatus(unittest.TestCase):
    def status(self, queue: tables.Figures) -> int:
        with tempfile.TemporaryDirectory() as directory, contextlib.redirect_stderr(io.StringIO()), mock.patch("signal.signal"):
            Path(directory, "queue.json").write_text(json.dumps(saved(queue)))
            with mock.patch("sys.argv", ["benchmarks", "--render", "--smoke", directory]):
                return main()

    def test_unmeasured_sections_only_warn(self) -> None:
        self.assertEqual(self.status(RATES), 0)

    def test_a_measured_section_that_cannot_be_rendered_fails(self) -> None:
        self.assertEqual(self.status({"interval 1": {tables.LEASEHOLDER: [1]}}), 1)
