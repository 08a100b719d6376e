"""Measures vector search on one Meridian node and on PostgreSQL 18 with pgvector. Use a release build and an idle machine.

CPU times are the servers'. Searches come from one client, as binary prepared statements, and report the median of the runs.
A ratio is Meridian's time divided by PostgreSQL's. `.ci/tools vectors` installs the requirements.
"""

import argparse
import math
import statistics
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path

import numpy as np
from migration_servers import postgresql_programs
from samples import record, save
from vector_data import DATA_SETS, INNER_PRODUCT, DataSet, Metric, Vectors
from vector_servers import Cost, Encoded, Server, both_servers, encode

PIECES = ["exact", "build", "search", "insert", "churn"]
LIMIT = 10
TENANTS = 100
EXACT_QUERIES = 10
WARMUP_QUERIES = 20
TARGET_RECALL = 0.95
SETTINGS = {"hnsw": "hnsw.ef_search", "ivfflat": "ivfflat.probes"}
EFFORTS = {"hnsw": [5, 10, 20, 30, 40, 100, 200], "ivfflat": [1, 3, 10, 30]}
DEFAULT_EFFORTS = {"hnsw": [40], "ivfflat": [1, 10]}
BATCH_ROWS = 100
# The rows that a run inserts, by rows per statement.
INSERTED_ROWS = {1: 200, BATCH_ROWS: 800}

Row = tuple[int, int, Encoded]


def numbered(vectors: Vectors, first: int = 0) -> list[Row]:
    return [(number, number % TENANTS, vector) for number, vector in enumerate(encode(vectors), first)]


@dataclass
class Workload:
    """A statement, its query vectors, and the IDs that each should find."""

    statement: bytes
    queries: list[Encoded]
    answers: list[set[int]]
    is_filtered: bool


def workload(table: str, metric: Metric, rows: Vectors, queries: Vectors, is_filtered: bool = False) -> Workload:
    condition, step = ("WHERE tenant = 0", TENANTS) if is_filtered else ("", 1)
    statement = f"SELECT id FROM {table} {condition} ORDER BY v {metric.operator} %b LIMIT {LIMIT}"
    answers = [{position * step for position in answer} for answer in metric.nearest(rows[::step], queries, LIMIT)]
    return Workload(statement.encode(), encode(queries), answers, is_filtered)


@dataclass
class Point:
    """A workload's results on one server at one setting. Costs are per query."""

    server: Server
    method: str = "exact"
    effort: int = 0
    recall: float = 0
    rows: float = 0
    uses_index: bool = False
    costs: list[Cost] = field(default_factory=list)

    @property
    def series(self) -> str:
        return f"{self.server.name} {self.method}"

    @property
    def cost(self) -> Cost:
        return median(self.costs)

    def run(self, work: Workload) -> None:
        db = self.server.db
        if self.effort:
            self.server.run(f"SET {SETTINGS[self.method]} = {self.effort}")
        # PostgreSQL prefers a table scan at high efforts. With a filter, the choice is part of the measurement.
        self.server.run(f"SET enable_seqscan = {self.server.is_meridian or work.is_filtered or not self.effort}")
        self.server.run("DEALLOCATE ALL")
        plan = db.execute(b"EXPLAIN " + work.statement, work.queries[:1], prepare=False).fetchall()
        self.uses_index = "_nearest" in str(plan)

        def search(queries: list[Encoded]) -> list[set[int]]:
            return [{row[0] for row in db.execute(work.statement, [query], prepare=True, binary=True)} for query in queries]

        search(work.queries[: min(WARMUP_QUERIES, len(work.queries) // 5)])
        with self.server.timed() as cost:
            found = search(work.queries)

        self.costs.append(Cost(cost.cpu / len(found), cost.wall / len(found)))
        self.rows = statistics.mean(map(len, found))
        pairs = zip(found, work.answers, strict=True)
        self.recall = statistics.mean(len(ids & answer) / min(LIMIT, len(answer)) for ids, answer in pairs)


def median(costs: list[Cost]) -> Cost:
    return Cost(statistics.median(cost.cpu for cost in costs), statistics.median(cost.wall for cost in costs))


def ratios(cost: Cost, baseline: Cost | None) -> list[str]:
    return [f"{cost.cpu / baseline.cpu:.2f}", f"{cost.wall / baseline.wall:.2f}"] if baseline else ["", ""]


def print_table(title: str, header: list[str], rows: list[list[str]]) -> None:
    lines = [[title, *header], *rows]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    print()
    for label, *cells in lines:
        print("  ".join([label.ljust(widths[0]), *map(str.rjust, cells, widths[1:])]).rstrip(), flush=True)


def print_points(title: str, points: list[Point]) -> None:
    """Ratios compare equal settings, which need not give equal recall."""
    baselines = {(point.method, point.effort): point.cost for point in points if not point.server.is_meridian}
    rows = []
    for point in sorted(points, key=lambda point: point.series):
        cost = point.cost
        label = f"{point.server.name} {SETTINGS[point.method]} = {point.effort}" if point.effort else point.server.name
        found = ["index" if point.uses_index else "scan", f"{point.recall:.3f}", f"{point.rows:.1f}"]
        baseline = baselines.get((point.method, point.effort)) if point.server.is_meridian else None
        rows.append([label, *found, f"{1 / cost.wall:.1f}", f"{cost.cpu * 1e3:.2f}", *ratios(cost, baseline)])
    print_table(title, ["plan", "recall", "rows", "queries/s", "CPU ms", "CPU ratio", "wall ratio"], rows)


def print_costs(title: str, unit: str, costs: Sequence[tuple[str, Cost, Cost | None]]) -> None:
    rows = [[label, f"{cost.cpu:.2f}", f"{cost.wall:.2f}", *ratios(cost, baseline)] for label, cost, baseline in costs]
    print_table(title, [f"CPU {unit}", f"wall {unit}", "CPU ratio", "wall ratio"], rows)


def print_target(points: list[Point]) -> None:
    """Compares the cheapest settings of hnsw that reach the target."""
    enough = [point for point in points if point.method == "hnsw" and point.recall >= TARGET_RECALL]
    cheapest = {point.server.is_meridian: point for point in sorted(enough, key=lambda point: -point.cost.cpu)}
    if len(cheapest) < 2:
        print(f"a server does not reach a recall of {TARGET_RECALL}")
        return

    ours, theirs = cheapest[True], cheapest[False]
    cpu, wall = ratios(ours.cost, theirs.cost)
    print(f"recall of at least {TARGET_RECALL}: ef_search {ours.effort} against {theirs.effort}, CPU ratio {cpu}, wall ratio {wall}")


def plot(title: str, points: list[Point], path: Path) -> None:
    # Only reports need matplotlib.
    from matplotlib.figure import Figure

    figure = Figure(figsize=(7, 4), layout="constrained")
    axes = figure.add_subplot(title=title, xlabel=f"Recall@{LIMIT}", ylabel="Queries a second, one client", yscale="log")
    for series in sorted({point.series for point in points}):
        line = [point for point in points if point.series == series]
        axes.plot([point.recall for point in line], [1 / point.cost.wall for point in line], marker="o", label=series)
    axes.grid(which="both", alpha=0.3)
    axes.legend()

    path.parent.mkdir(parents=True, exist_ok=True)
    figure.savefig(path, metadata={"Date": None})


class Benchmark:
    """The pieces, for one data set. Queries and inserted rows are held out of the loaded table."""

    def __init__(self, servers: tuple[Server, Server], data: DataSet, arguments: argparse.Namespace) -> None:
        self.servers = servers
        self.postgresql, self.meridian = servers
        self.data = data
        self.runs: int = arguments.runs

        vectors = data.load(arguments.cache)
        held_out = arguments.queries + self.runs * sum(INSERTED_ROWS.values())
        assert len(vectors) - held_out >= TENANTS, "the queries and runs leave too few rows"
        self.loadable = vectors[:-held_out]
        self.rows = np.array(self.loadable[: arguments.rows])
        self.spare = np.array(vectors[-held_out : -arguments.queries])
        self.queries = np.array(vectors[-arguments.queries :])
        self.title = f"{data.name}: {len(self.rows):,} rows, {vectors.shape[1]} dimensions, {data.metric.name}"

    def create_table(self, server: Server, table: str) -> None:
        # Otherwise PostgreSQL moves vectors of more than 2 KB to a TOAST table.
        storage = "" if server.is_meridian else "STORAGE PLAIN"
        server.run(f"CREATE TABLE {table} (id int PRIMARY KEY, tenant int, v vector({self.rows.shape[1]}) {storage})")

    def create_index(self, server: Server, table: str, method: str, metric: Metric) -> Cost:
        # pgvector's advice for up to a million rows.
        options = f"WITH (lists = {math.ceil(len(self.rows) / 1000)})" if method == "ivfflat" else ""
        with server.timed_with_upkeep() as cost:
            server.run(f"CREATE INDEX {table}_nearest ON {table} USING {method} (v vector_{metric.name}_ops) {options}")
        return cost

    def measure(self, work: Workload, method: str, efforts: list[int], *servers: Server) -> list[Point]:
        points = [Point(server, method, effort) for effort in efforts for server in servers]
        for _ in range(self.runs):
            for point in points:
                point.run(work)
        return points

    def record_cost(self, label: str, server: Server, milliseconds: float) -> None:
        record(f"{self.data.name}: {label}", server.name, milliseconds)

    def record_points(self, label: str, points: list[Point]) -> None:
        """Leaves out ivfflat, which is measured only on PostgreSQL."""
        for point in points:
            if point.method != "ivfflat":
                row = f"{label} at `ef_search = {point.effort}`" if point.effort else label
                self.record_cost(row, point.server, point.cost.cpu * 1e3)
                record(f"{self.data.name}: {row}", f"{point.server.name}, recall", point.recall)

    def load(self) -> None:
        record(self.data.name, "shape", *self.rows.shape)
        rows = numbered(self.rows)
        for server in self.servers:
            self.create_table(server, "items")
            server.copy("items", rows)
            server.run("ANALYZE items")
        self.postgresql.run("VACUUM items")
        self.postgresql.run("CHECKPOINT")
        self.meridian.settle()

    def exact(self) -> None:
        work = workload("items", self.data.metric, self.rows, self.queries[:EXACT_QUERIES])
        points = self.measure(work, "exact", [0], *self.servers)
        print_points("exact search", points)
        self.record_points("Exact search", points)

    def inner_product(self) -> None:
        """Compares with ivfflat, to save a second build of PostgreSQL's hnsw."""
        work = workload("items", INNER_PRODUCT, self.rows, self.queries)
        points = []
        for server, method in [(self.postgresql, "ivfflat"), (self.meridian, "hnsw")]:
            self.create_index(server, "items", method, INNER_PRODUCT)
            points += self.measure(work, method, DEFAULT_EFFORTS[method], server)
            server.run("DROP INDEX items_nearest")
        self.meridian.settle()
        print_points("inner product", points)

    def build_and_search(self, pieces: list[str], report: Path | None) -> None:
        """Builds each index once, and leaves hnsw on both servers."""
        metric = self.data.metric
        plain, filtered = (workload("items", metric, self.rows, self.queries, is_filtered) for is_filtered in [False, True])
        builds, plain_points, filtered_points = {}, [], []
        for method in ["ivfflat", "hnsw"] if {"build", "search"} & set(pieces) else ["hnsw"]:
            servers = self.servers if method == "hnsw" else (self.postgresql,)
            for server in servers:
                builds[f"{server.name} {method}"] = self.create_index(server, "items", method, metric)
            if "search" in pieces:
                plain_points += self.measure(plain, method, EFFORTS[method], *servers)
                filtered_points += self.measure(filtered, method, DEFAULT_EFFORTS[method], *servers)
            if method == "ivfflat":
                self.postgresql.run("DROP INDEX items_nearest")

        if "build" in pieces:
            baselines = {"Meridian hnsw": builds["PostgreSQL hnsw"]}
            print_costs("build", "s", [(label, cost, baselines.get(label)) for label, cost in builds.items()])
            for server in self.servers:
                self.record_cost("Build", server, builds[f"{server.name} hnsw"].cpu * 1e3)
        if "search" in pieces:
            print_points("search", plain_points)
            print_target(plain_points)
            print_points("search with a 1 % filter", filtered_points)
            self.record_points("Search", plain_points)
            self.record_points("Search with a 1 % filter", filtered_points)
            if report:
                plot(self.title, plain_points, report / f"vectors-{self.data.name}.svg")

    def insert(self) -> None:
        """Reports the mean of the runs, since only some of them split leaves."""
        spare = numbered(self.spare, len(self.rows))
        results: list[tuple[str, Cost, Cost | None]] = []
        for batch, count in INSERTED_ROWS.items():
            theirs, ours = Cost(), Cost()
            for _ in range(self.runs):
                rows, spare = spare[:count], spare[count:]
                for server, mean in [(self.postgresql, theirs), (self.meridian, ours)]:
                    with server.timed_with_upkeep() as cost:
                        write(server, "INSERT INTO items VALUES {}", rows, batch)
                    mean.cpu += cost.cpu * 1e3 / count / self.runs
                    mean.wall += cost.wall * 1e3 / count / self.runs
            results += [(f"PostgreSQL, {batch} per statement", theirs, None), (f"Meridian, {batch} per statement", ours, theirs)]
            for server, mean in [(self.postgresql, theirs), (self.meridian, ours)]:
                self.record_cost(f"Insert of a row, {batch} per statement", server, mean.cpu)
        print_costs("insert", "ms/row", results)

    def churn(self) -> None:
        """Grows an index to at most half of the data set, replaces all its vectors with others, and rebuilds it."""
        server, metric = self.meridian, self.data.metric
        count = min(len(self.rows), len(self.loadable) // 2)
        first, second = self.loadable[:count], self.loadable[count : 2 * count]
        results = []

        def add_result(label: str, rows: Vectors, cost: Cost) -> None:
            server.run("ANALYZE churned")
            [point] = self.measure(workload("churned", metric, rows, self.queries), "hnsw", DEFAULT_EFFORTS["hnsw"], server)
            plan = "index" if point.uses_index else "scan"
            results.append([label, plan, f"{point.recall:.3f}", f"{point.cost.cpu * 1e3:.2f}", f"{cost.cpu:.1f}"])

        self.create_table(server, "churned")
        self.create_index(server, "churned", "hnsw", metric)
        update = "UPDATE churned SET v = new.v FROM (VALUES {}) AS new (id, tenant, v) WHERE churned.id = new.id"
        for label, statement, rows in [("grown from empty", "INSERT INTO churned VALUES {}", first), ("replaced", update, second)]:
            with server.timed_with_upkeep() as cost:
                write(server, statement, numbered(rows), BATCH_ROWS)
            add_result(label, rows, cost)

        server.run("DROP INDEX churned_nearest")
        server.settle()
        add_result("freshly built", second, self.create_index(server, "churned", "hnsw", metric))
        print_table(f"churn of {count:,} rows", ["plan", "recall", "CPU ms/query", "CPU s to write"], results)

    def run(self, pieces: list[str], report: Path | None) -> None:
        print(f"\n{self.title}", flush=True)
        if set(pieces) != {"churn"}:
            self.load()
        if "exact" in pieces:
            self.exact()
        if "search" in pieces:
            self.inner_product()
        if {"build", "search", "insert"} & set(pieces):
            self.build_and_search(pieces, report)
        if "insert" in pieces:
            self.insert()
        if "churn" in pieces:
            self.churn()


def write(server: Server, statement: str, rows: list[Row], batch: int) -> None:
    """Runs the statement for each batch of rows, with their VALUES list in place of `{}`."""
    for start in range(0, len(rows), batch):
        part = rows[start : start + batch]
        values = ", ".join(["(%b, %b, %b)"] * len(part))
        cursor = server.db.execute(statement.format(values).encode(), [value for row in part for value in row], prepare=True)
        assert cursor.rowcount == len(part), f"{server.name} wrote {cursor.rowcount} of {len(part)} rows"


def prepare(names: list[str], cache: Path) -> None:
    """Fails if a requirement is missing. Computing the data sets needs their sources, and the embedding model."""
    library = postgresql_programs(18).parent / "lib/vector.so"
    if not library.exists():
        raise SystemExit(f"found no pgvector at {library}; `.ci/tools vectors` installs it")
    import_module("matplotlib.figure")

    for name in names:
        DATA_SETS[name].load(cache)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("--data", nargs="+", choices=list(DATA_SETS), default=list(DATA_SETS))
    parser.add_argument("--rows", type=int, help="the table's size; by default, all vectors that are not held out")
    parser.add_argument("--queries", type=int, default=200, help="the searches in a run")
    parser.add_argument("--runs", type=int, default=3, help="the repetitions of searches and inserts")
    parser.add_argument("--cache", type=Path, default=Path.home() / ".cache/meridian/vectors", help="the data sets' directory")
    parser.add_argument("--report", type=Path, help="a directory for the figures, as JSON, and plots of recall against queries a second")
    parser.add_argument("--only", nargs="+", choices=PIECES, default=PIECES)
    parser.add_argument("--port", type=int, default=27420, help="the first of 4 free ports")
    parser.add_argument("--prepare", action="store_true", help="only check the requirements, and cache the data sets")
    arguments = parser.parse_args()
    if min(arguments.queries, arguments.runs) < 1 or (arguments.rows is not None and arguments.rows < TENANTS):
        parser.error(f"--queries and --runs must be at least 1, and --rows at least {TENANTS}")

    if arguments.prepare:
        prepare(arguments.data, arguments.cache)
        return

    for name in arguments.data:
        with tempfile.TemporaryDirectory() as directory, both_servers(arguments.meridian, arguments.port, Path(directory)) as servers:
            Benchmark(servers, DATA_SETS[name], arguments).run(arguments.only, arguments.report)
    save(arguments.report)


if __name__ == "__main__":
    main()
