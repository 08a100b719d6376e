"""PostgreSQL's settings in benchmarks, as flags of its server. They are those of `jepsen bench`."""

import re
from pathlib import Path

CONFIGURATION = Path(__file__).resolve().parents[1] / "bench/src/postgresql.conf"
PRODUCTION_FLAGS = [f"--{name}={value}" for name, value in re.findall(r"^(\w+) = (.+)", CONFIGURATION.read_text(), re.MULTILINE)]
