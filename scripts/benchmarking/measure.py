"""Runs a section's commands against the binary of a tarball, and collects their figures."""

import hashlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .page import Origin, Run
from .tables import Figures

ROOT = Path(__file__).resolve().parents[2]
POSTGRESQL_CONF = ROOT / "jepsen/bench/src/postgresql.conf"
COMMAND_TIMEOUT_SECONDS = 2400
# The machine is idle if it uses less than this many cores during a window. The previous section may need a while to drain.
IDLE_CORES = 0.1
IDLE_WINDOW_SECONDS = 3
IDLE_ATTEMPTS = 20


class Failure(Exception):
    """A reason not to measure, or not to trust a measurement."""


def unpack(tarball: Path, binary: Path) -> Origin:
    """Verifies the tarball against its `.sha256` file, and extracts its binary."""
    if Path(f"{tarball}.sha256").read_text().split()[:1] != [sha256(tarball)]:
        raise Failure(f"{tarball} does not match its .sha256 file")

    with tarfile.open(tarball) as archive, binary.open("wb") as output:
        members = [member for member in archive if re.fullmatch("[^/]+/meridian", member.name)]
        content = archive.extractfile(members[0]) if members else None
        if not content:
            raise Failure(f"{tarball} has no meridian binary; scripts/package builds a tarball")
        shutil.copyfileobj(content, output)
    binary.chmod(0o755)

    # The drivers start nodes with the default engine, which is RocksDB if the binary has it.
    version = output_of(str(binary), "--version")
    if not re.search("^storage engines:.*rocksdb", version, re.MULTILINE):
        raise Failure(f"the binary of {tarball} was built without RocksDB")

    commit = output_of("git", "rev-parse", "--short=10", "HEAD")
    if output_of("git", "status", "--porcelain", "--", "jepsen", "scripts", ":!jepsen/bench-report"):
        commit += "-dirty"
    # The build's name includes the commit that it was made from.
    build = dict(line.split(": ", 1) for line in version.splitlines()[1:])["build"]
    settings = re.findall(r"^\w+ = .+", POSTGRESQL_CONF.read_text(), re.MULTILINE)
    return Origin(tarball=tarball.name, sha256=sha256(binary), version=build, commit=commit, machine=machine(), postgresql=settings)


def sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def output_of(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout.strip()


def machine() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else os.uname().machine}) and {memory_gib:.0f} GiB of memory"


def busy_seconds() -> float:
    """The CPU time of the whole machine so far, including waits for the disk and time lost to other virtual machines."""
    user, nice, system, _idle, *others = map(int, Path("/proc/stat").read_text().split()[1:9])
    return (user + nice + system + sum(others)) / os.sysconf("SC_CLK_TCK")


def require_idle() -> None:
    os.sync()
    for _ in range(IDLE_ATTEMPTS):
        before = busy_seconds()
        time.sleep(IDLE_WINDOW_SECONDS)
        cores = (busy_seconds() - before) / IDLE_WINDOW_SECONDS
        if cores < IDLE_CORES:
            return
    raise Failure(f"the machine is not idle: {cores:.2f} cores are busy, and the limit is {IDLE_CORES}")


def execute(line: str, binary: Path, jepsen: Path, *more: str) -> None:
    """Runs a command as the page shows it, with more arguments."""
    drivers = Path(os.environ.get("MERIDIAN_DRIVERS", Path.home() / ".cache/meridian/drivers"))
    paths = {"jepsen": jepsen, "python": drivers / "bin/python", "$MERIDIAN_BINARY": binary}
    command = [str(paths.get(word, word)) for word in shlex.split(line)]
    variables = {"MERIDIAN_BINARY": str(binary), "MERIDIAN_STORAGE_ENGINE": "rocksdb", "PYTHONDONTWRITEBYTECODE": "1"}

    print(f"$ {line}", flush=True)
    with subprocess.Popen([*command, *more], cwd=ROOT, env=os.environ | variables, start_new_session=True) as process:
        try:
            status = process.wait(COMMAND_TIMEOUT_SECONDS)
        finally:
            # An interrupted benchmark stops its servers, and a killed one would not.
            process.send_signal(signal.SIGINT)
            process.wait()
    if status != 0:
        raise Failure(f"`{line}` ended with status {status}")


def run(line: str, binary: Path, jepsen: Path) -> Run:
    """Runs a benchmark with `--report`, and reads its figures."""
    with tempfile.TemporaryDirectory() as report:
        execute(line, binary, jepsen, "--report", report)

        figures: Figures = {}
        for row, column, sample in samples(Path(report)):
            figures.setdefault(row, {}).setdefault(column, []).append(sample)
        return Run(command=line, figures=figures)


def samples(report: Path) -> Iterator[tuple[str, str, float]]:
    """Yields rows, columns and samples. `jepsen bench` has a format of its own, in which the columns are the systems."""
    if (report / "samples.json").exists():
        yield from json.loads((report / "samples.json").read_text())
        return

    bench: dict[str, Any] = json.loads((report / "figures.json").read_text())
    for name, systems in bench["single_runs"]:
        yield from ((name, system, sample) for system, runs in systems.items() for sample in runs)

    for workload, lines in bench["load_runs"].items():
        for clients in sorted(lines, key=int):
            for system, bursts in lines[clients].items():
                for figure in ["per_second", "errors_each"]:
                    yield from ((f"{workload}, {clients} clients, {figure}", system, burst[figure]) for burst in bursts)

    for systems in bench["queries"].values():
        for system, answers in systems.items():
            for answer in answers:
                yield from ((answer["name"], system, ms) for ms in [answer["first_ms"], *answer["later_ms"]])
