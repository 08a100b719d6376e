"""Measures the binary of a release tarball, and generates the figures of docs/benchmarks.md and the README."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

from . import measure, page
from .measure import ROOT, Failure
from .sections import SECTIONS

REPORT = ROOT / "jepsen/bench-report"
PAGES = [ROOT / "docs/benchmarks.md", ROOT / "README.md"]
ERRORS = (Failure, OSError, ValueError, subprocess.SubprocessError, tarfile.TarError)


def parse_arguments() -> argparse.Namespace:
    jepsen = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "dist/jepsen"
    parser = argparse.ArgumentParser(prog="scripts/benchmarks", description=__doc__)
    parser.add_argument("tarball", metavar="TARBALL", nargs="?", type=Path, help="from scripts/package, beside its .sha256 file")
    parser.add_argument("--render", action="store_true", help="only rewrite the pages from the saved figures")
    parser.add_argument("--check", action="store_true", help="fail unless the pages show all sections, from one binary")
    parser.add_argument("sections", metavar="SECTION", nargs="*", help=f"all by default: {', '.join(SECTIONS)}")
    parser.add_argument("--jepsen", metavar="FILE", type=Path, default=jepsen, help="the load generator; by default, the dist profile's")
    parser.add_argument("--smoke", metavar="DIR", type=Path, help="use tiny sizes, on any machine, and write figures and pages to DIR")

    arguments = parser.parse_intermixed_args()
    if bool(arguments.tarball) + arguments.render + arguments.check != 1:
        parser.error("expected one of TARBALL, --render and --check")
    if unknown := [name for name in arguments.sections if name not in SECTIONS]:
        parser.error(f"unknown section {unknown[0]}; the sections are {', '.join(SECTIONS)}")
    if arguments.smoke and arguments.smoke.resolve().is_relative_to(ROOT):
        parser.error("--smoke needs a directory outside the checkout")
    return arguments


def check_prerequisites(names: list[str], binary: Path, jepsen: Path, is_smoke: bool) -> None:
    for check in dict.fromkeys(check for name in names for check in SECTIONS[name].checks):
        try:
            measure.execute(check.line(is_smoke), binary, jepsen)
        except ERRORS as error:
            raise Failure(f"a prerequisite is missing: {error}; run `bash .ci/tools postgres vectors`") from error


def measure_sections(tarball: Path, names: list[str], jepsen: Path, smoke: Path | None) -> list[str]:
    """Saves the figures of each section that succeeds, and returns the failures of the others."""
    if not os.access(jepsen, os.X_OK):
        raise Failure(f"found no load generator at {jepsen}; build it as docs/benchmarks.md says, or name one with --jepsen")
    if tarball.name.endswith("-dev.tar.gz") and not smoke:
        raise Failure(f"{tarball} is not optimized, so it serves only for --smoke")

    directory, failures = smoke or REPORT, []
    directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as unpacked:
        binary = Path(unpacked, "meridian")
        origin = measure.unpack(tarball, binary)
        check_prerequisites(names, binary, jepsen, bool(smoke))

        for name in names:
            print(f"\n== {name}", flush=True)
            start = time.monotonic()
            try:
                if not smoke:
                    measure.require_idle()
                runs = [measure.run(command.line(bool(smoke)), binary, jepsen) for command in SECTIONS[name].commands]
                (directory / f"{name}.json").write_text(json.dumps(page.Saved(origin=origin, runs=runs), indent=1) + "\n")
                print(f"== {name}: {time.monotonic() - start:.0f} s", flush=True)
            except ERRORS as error:
                failures.append(f"Section {name} failed: {error}")
                print(f"== {failures[-1]}", flush=True)
    return failures


def update_pages(smoke: Path | None, is_check: bool) -> tuple[list[str], list[str]]:
    """Rewrites the pages, or only compares them. Returns the failures and the warnings."""
    paths = {name: (smoke or REPORT) / f"{name}.json" for name in SECTIONS}
    saved = {name: json.loads(path.read_text()) for name, path in paths.items() if path.exists()}
    texts, problems = page.render(saved)
    failures = [f"Section {name} was measured, but its figures cannot be rendered." for name in saved if name not in texts]

    for source in PAGES:
        target, text = smoke / source.name if smoke else source, page.fill(source.read_text(), texts)
        if not is_check:
            target.write_text(text)
        elif target.read_text() != text:
            problems.append(f"{target.name} differs from the saved figures; run scripts/benchmarks --render.")

    # Once every section has figures, no page refers to any other file.
    if not (problems or is_check or smoke):
        for stale in set(REPORT.glob("*.json")) - set(paths.values()):
            stale.unlink()
    return failures, problems


def main() -> int:
    arguments = parse_arguments()
    # Both signals unwind the stack, which stops the running benchmark.
    for stop in [signal.SIGINT, signal.SIGTERM]:
        signal.signal(stop, signal.default_int_handler)

    try:
        names, failures = arguments.sections or list(SECTIONS), []
        if arguments.tarball:
            failures = measure_sections(arguments.tarball, names, arguments.jepsen.resolve(), arguments.smoke)
        unrendered, problems = update_pages(arguments.smoke, arguments.check)
        failures += unrendered
    except ERRORS as error:
        failures, problems = [str(error)], []
    except KeyboardInterrupt:
        failures, problems = ["Interrupted. The finished sections are saved, and --render shows them."], []

    for problem in problems:
        print(f"WARNING: {problem}", file=sys.stderr)
    for failure in failures:
        print(f"FAILED: {failure}", file=sys.stderr)
    return 1 if failures or (problems and arguments.check) else 0
