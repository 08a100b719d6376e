"""Starts servers for a test, and waits for them."""

import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

import psycopg

T = TypeVar("T")


@contextmanager
def running(command: list[str], log: Path) -> Iterator[int]:
    """Yields the process ID."""
    with log.open("w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env={})
    try:
        yield process.pid
    except Exception:
        print(log.read_text()[-2000:])
        raise
    finally:
        process.kill()
        process.wait()


def eventually(action: Callable[[], T]) -> T:
    deadline = time.monotonic() + 120
    while True:
        try:
            return action()
        except (OSError, psycopg.OperationalError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)
