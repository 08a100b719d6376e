"""The figures that a benchmark saves with `--report`, in the format of the `jepsen` commands, for scripts/benchmarks."""

import json
from pathlib import Path

RECORDED: list[tuple[str, str, float]] = []


def record(row: str, column: str, *samples: float) -> None:
    RECORDED.extend((row, column, sample) for sample in samples)


def save(directory: Path | None) -> None:
    """Writes `samples.json`, an array of `[row, column, sample]`, if there is a directory."""
    if directory:
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "samples.json").write_text(json.dumps(RECORDED))
