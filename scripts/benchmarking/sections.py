"""The sections of the page: the commands that measure each, and the function that renders their figures."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from . import tables


@dataclass(frozen=True)
class Command:
    """A command line, with its arguments for a real run and for a smoke test. A benchmark must accept `--report`."""

    common: str
    real: str = ""
    smoke: str = ""

    def line(self, is_smoke: bool) -> str:
        return f"{self.common} {self.smoke if is_smoke else self.real}".strip()


POSTGRESQL = Command("/usr/lib/postgresql/15/bin/pgbench --version")
PSYCOPG = Command("python -c 'import psycopg'")


@dataclass(frozen=True)
class Section:
    """`anchor` is its heading in the page, and `checks` fail if a prerequisite is missing.

    `render` takes the figures of each command, and then the values of `options` in the first command.
    """

    anchor: str
    render: Callable[..., tables.Block]
    commands: list[Command]
    checks: Sequence[Command] = (POSTGRESQL,)
    options: Sequence[str] = ()


def bench(piece: str, real: str, smoke: str) -> list[Command]:
    return [Command(f"jepsen bench --only {piece}", real, f"--runs 1 {smoke}")]


def driver(script: str, arguments: str, real: str, smoke: str) -> Command:
    return Command(f"python jepsen/drivers/{script}.py $MERIDIAN_BINARY {arguments}".strip(), real, smoke)


PGBENCH = bench("pgbench", "--runs 3 --time 9s", "--time 1s")
TPC_C = bench(
    "tpc-c", "--warehouses 2 --clients 4,16 --runs 3 --time 12s", "--warehouses 1 --clients 2 --time 1s --warmup 0s"
)
TPC_H = bench("tpc-h", "--tpch-scale 1 --runs 2", "--tpch-scale 0.01")
EVERYDAY = bench("everyday", "--rows 100000 --runs 3", "--rows 1000 --cases delete-half,min-max")
APPLICATIONS = bench("applications", "--rows 100000 --runs 3", "--rows 1000 --cases forum-thread")
LARGE = bench("large", "--large-scale 100 --memory-mib 2048", "--large-scale 1")
LATENCY = [
    Command("jepsen regions --clock-error 1ms latency", "--samples 9", "--samples 1"),
    Command("jepsen regions --clock-error 250ms latency", "--samples 3", "--samples 1"),
]
LOSS = [Command("jepsen regions --clock-error 1ms loss", "--ranges 1000", "--ranges 300 --writers 2 --faults kill")]
OVERLOAD = [
    Command("jepsen overload", "--rounds 3 --time 12s", "--rounds 1 --time 1s --connections 200"),
    Command("jepsen overload --max-wait 250ms", "--rounds 3 --time 3s", "--rounds 1 --time 1s --connections 200"),
]
# A long pause is a figure to publish, and must not fail the section.
ONLINE_DDL = Command(
    "jepsen online-ddl --fault none --max-pause 60s",
    "--scale 10 --only create-index,drop-index,reindex,add-check,add-foreign-key,validate,add-column,alter-type,primary-key",
    "--scale 1 --only add-check",
)
# The large transaction is the likeliest to fail, and a failure discards the whole section.
REPLICATION = [
    driver("replication_bench", "large", "--megabytes 1024", "--megabytes 1"),
    driver("replication_bench", "publishing", "--scale 10 --seconds 6", "--scale 1 --seconds 1"),
    driver("replication_bench", "publishing --split", "--scale 10 --seconds 6", "--scale 1 --seconds 1"),
    driver("replication_bench", "sequencer", "--seconds 6", "--seconds 1"),
    driver("replication_bench", "subscribing", "--scale 10 --seconds 6", "--scale 1 --seconds 1"),
]
VECTORS = driver(
    "vector_bench", "--only exact build search insert", "--runs 3 --queries 100", "--runs 1 --queries 10 --data fashion --rows 1000"
)
VECTOR_DATA = driver("vector_bench", "--prepare", "", "--data fashion")
EXPIRY = driver(
    "expiry_bench", "", "--scale 10 --rows 1000000 --runs 5 --seconds 10", "--scale 1 --rows 100000 --runs 1 --seconds 1"
)
STATISTICS = driver("statistics_cost", "", "--pairs 500", "--pairs 4")

SECTIONS = {
    "pgbench": Section("short-statements", tables.pgbench, PGBENCH),
    "tpc-c": Section("tpc-c", tables.tpc_c, TPC_C),
    "tpc-h": Section("tpc-h", tables.tpc_h, TPC_H, options=["--tpch-scale"]),
    "everyday": Section("everyday-statements", tables.everyday, EVERYDAY),
    "applications": Section("application-queries", tables.applications, APPLICATIONS),
    "queue": Section("job-queue", tables.queue, bench("queue", "--queue-time 120s", "--queue-time 10s")),
    "large": Section("large-stores", tables.large, LARGE, options=["--large-scale"]),
    "latency": Section("latency", tables.latency, LATENCY, checks=[]),
    "loss": Section("loss-of-a-region", tables.loss, LOSS, checks=[], options=["--ranges", "--clock-error"]),
    "overload": Section("overload", tables.overload, OVERLOAD, checks=[]),
    "online-ddl": Section("schema-changes", tables.online_ddl, [ONLINE_DDL]),
    "schema-load": Section("loading-a-schema", tables.schema_load, bench("schema-load", "--runs 3", "")),
    "backup": Section("backup-and-restore", tables.backup, bench("backup", "--backup-mib 512", "--backup-mib 1")),
    "replication": Section("logical-replication", tables.replication, REPLICATION, checks=[POSTGRESQL, PSYCOPG]),
    "vectors": Section("vector-search", tables.vectors, [VECTORS], checks=[VECTOR_DATA]),
    "expiry": Section("row-ttl", tables.expiry, [EXPIRY], checks=[POSTGRESQL, PSYCOPG]),
    "statistics": Section("cost-of-statistics", tables.statistics_cost, [STATISTICS], checks=[PSYCOPG]),
}
