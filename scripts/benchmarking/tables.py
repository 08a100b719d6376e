"""Renders the figures of each section as Markdown.

Every ratio to PostgreSQL is Meridian's cost divided by PostgreSQL's, so above 1 is a loss. A ratio of rates is inverted.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from statistics import geometric_mean, median

# The samples of each cell, by row and column.
Figures = dict[str, dict[str, list[float]]]

LEASEHOLDER = "leaseholder_gateway"
ALL_NODES = "all_gateways"
STANDBYS = "postgres_standbys"
ALONE = "postgres_alone"
RATIO = "Time ratio"
ACCOUNTS_PER_SCALE = 100_000


@dataclass(frozen=True)
class Comparison:
    """A line of the summary: Meridian's time as a multiple of PostgreSQL's.

    The README repeats the headlines and the worst line, so `workload` must be clear without its section.
    """

    workload: str
    ratio: float
    is_headline: bool = False


@dataclass(frozen=True)
class Block:
    """The paragraphs and tables of a section, its lines of the summary, and a sentence for the README."""

    parts: list[str]
    comparisons: list[Comparison] = field(default_factory=list)
    headline: str = ""


def number(value: float) -> str:
    """About three significant digits."""
    digits = 0 if value == 0 or abs(value) >= 100 else 1 if abs(value) >= 10 else 2 if abs(value) >= 0.1 else 3
    return f"{value:,.{digits}f}"


def spread(samples: Sequence[float]) -> str:
    """The median, and the range if there are several samples."""
    extent = f" ({number(min(samples))}–{number(max(samples))})" if len(samples) > 1 else ""
    return number(median(samples)) + extent


def divide(numerators: Sequence[float], denominators: Sequence[float]) -> list[float]:
    """Divides round by round, which cancels changes in the machine's speed between rounds."""
    return [numerator / denominator for numerator, denominator in zip(numerators, denominators, strict=True)]


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in [header, *rows]]
    return "\n".join([lines[0], "|---|" + "--:|" * (len(header) - 1), *lines[1:]])


def side_by_side(title: str, figures: Figures, theirs: str = STANDBYS) -> tuple[str, dict[str, float]]:
    """A table of costs on both systems, worst ratio first, and the median ratio of each row in that order."""
    ratios = {name: divide(cells[LEASEHOLDER], cells[theirs]) for name, cells in figures.items()}
    names = sorted(ratios, key=lambda name: -median(ratios[name]))
    rows = [[name, *(number(median(figures[name][side])) for side in [LEASEHOLDER, theirs]), spread(ratios[name])] for name in names]
    return table([title, "Meridian", "PostgreSQL", "Ratio"], rows), {name: median(ratios[name]) for name in names}


def pgbench(figures: Figures) -> Block:
    rows, comparisons = [], []
    for script in ["select-only", "simple-update", "tpcb-like"]:
        rates = figures[f"pgbench {script}, 15 clients, per second"]
        row = [f"`{script}`", spread(rates[STANDBYS])]
        for route in [LEASEHOLDER, ALL_NODES]:
            row += [spread(rates[route]), spread(divide(rates[STANDBYS], rates[route]))]
        rows.append(row)
        ratio = median(divide(rates[STANDBYS], rates[ALL_NODES]))
        comparisons.append(Comparison(f"pgbench `{script}` at READ COMMITTED, clients on all nodes", ratio, True))

    load = figures["pgbench -i -s 10 -I dtgp, s"]
    header = ["Transactions a second", "PostgreSQL", "Clients at the leaseholder", RATIO, "Clients on all nodes", RATIO]
    loading = f"Loading the tables took {spread(load[LEASEHOLDER])} s against PostgreSQL's {spread(load[STANDBYS])} s, in one run."
    return Block([table(header, rows), loading], comparisons)


def tpc_c(figures: Figures) -> Block:
    systems = {
        LEASEHOLDER: "Meridian, clients at the leaseholder",
        ALL_NODES: "Meridian, clients on all nodes",
        STANDBYS: "PostgreSQL with standbys",
    }
    rows, comparisons = [], []
    for load in [name.removesuffix(", per_second") for name in figures if name.endswith(", per_second")]:
        clients, rates, retries = load.split(", ")[-1], figures[f"{load}, per_second"], figures[f"{load}, errors_each"]
        for system, label in systems.items():
            ratio = spread(divide(rates[STANDBYS], rates[system])) if system != STANDBYS else ""
            rows.append([f"{clients}: {label}", spread(rates[system]), ratio, number(median(retries[system]))])

        workload = f"TPC-C at SERIALIZABLE, {clients} on all nodes, with contention that favours Meridian"
        comparisons.append(Comparison(workload, median(divide(rates[STANDBYS], rates[ALL_NODES])), True))
    return Block([table(["System", "Transactions a second", RATIO, "Retries for each"], rows)], comparisons)


def tpc_h(figures: Figures, scale: str) -> Block:
    """A query's first sample is its first run."""
    times = {side: [sum(run) for run in zip(*(cells[side] for cells in figures.values()), strict=True)] for side in [LEASEHOLDER, ALONE]}
    phases = {"first runs": slice(1), "later runs": slice(1, None)}
    totals = {phase: {side: runs[part] for side, runs in times.items()} for phase, part in phases.items()}
    text, ratios = side_by_side(f"Milliseconds for all {len(figures)} queries", totals, ALONE)

    parts = [text]
    for phase, part in phases.items():
        each = {name: median(divide(cells[LEASEHOLDER][part], cells[ALONE][part])) for name, cells in figures.items()}
        slower = [f"{name} ({number(each[name])})" for name in sorted(each, key=lambda name: -each[name]) if each[name] > 1]
        parts.append(f"Slower than PostgreSQL on {phase}: {', '.join(slower) or 'none'}.")

    names = {"first runs": "first runs", "later runs": "later runs, from the column cache"}
    title = f"TPC-H at scale {scale}, against PostgreSQL without standbys"
    return Block(parts, [Comparison(f"{title}: {names[phase]}", ratio, True) for phase, ratio in ratios.items()])


def cases(title: str, figures: Figures) -> Block:
    text, ratios = side_by_side("Milliseconds", {f"`{name.split(',')[0]}`": cells for name, cells in figures.items()})
    mean, worst = geometric_mean(ratios.values()), next(iter(ratios))
    lead = (
        f"Meridian is slower in {sum(ratio > 1 for ratio in ratios.values())} of {len(ratios)} cases. The median case takes "
        f"**{number(median(ratios.values()))} times** PostgreSQL's time, and the geometric mean is {number(mean)}."
    )
    summary = {f"{title}, geometric mean of {len(ratios)} cases": mean, f"{title}, the worst case: {worst}": ratios[worst]}
    return Block([lead, text], [Comparison(workload, ratio, True) for workload, ratio in summary.items()])


def everyday(figures: Figures) -> Block:
    return cases("Everyday statements", figures)


def applications(figures: Figures) -> Block:
    return cases("Application queries", figures)


def queue(figures: Figures) -> Block:
    ours, theirs = ([cells[side][0] for cells in figures.values()] for side in [LEASEHOLDER, STANDBYS])
    ratios = divide(theirs, ours)
    rows = [
        [label, spread(ours[part]), spread(theirs[part]), spread(ratios[part])]
        for label, part in [("The first interval", slice(1)), ("The later intervals", slice(1, None))]
    ]
    comparison = Comparison("A job queue with `SKIP LOCKED` and four workers", median(ratios))
    return Block([table(["Jobs a second", "Meridian", "PostgreSQL", RATIO], rows)], [comparison])


def large(figures: Figures, scale: str) -> Block:
    # A single maximum is not a workload, so it gets no ratio.
    steps = dict(figures)
    longest = steps.pop("The longest insert into another table, s")
    note = f"The other client's longest insert took {spread(longest[LEASEHOLDER])} s, against PostgreSQL's {spread(longest[STANDBYS])} s."

    text, ratios = side_by_side("Step", steps)
    times = {name.removesuffix(", s"): ratio for name, ratio in ratios.items() if name.endswith(", s")}
    title = f"A table of {int(scale) * ACCOUNTS_PER_SCALE:,} rows, in one run"
    return Block([text, note], [Comparison(f"{title}: {name}", ratio) for name, ratio in times.items()])


def latency(small_error: Figures, large_error: Figures) -> Block:
    parts = []
    for caption, figures in [("With the smaller clock error:", small_error), ("With the larger clock error:", large_error)]:
        columns = [column for column in next(iter(figures.values())) if not column.endswith(", theory")]
        rows = []
        for statement, cells in figures.items():
            pairs = [(cells[column][0], cells[f"{column}, theory"][0]) for column in columns]
            rows.append([statement, *(f"{round(measured) or '<1'} ({theory:.0f})" for measured, theory in pairs)])
        parts += [caption, table(["Statement", *columns], rows)]
    return Block(parts)


def loss(figures: Figures, ranges: str, clock_error: str) -> Block:
    names = {"Kill": "Killed", "Freeze": "Frozen", "Cut": "Cut off"}
    faults = [fault for fault in names if f"{fault}, median" in next(iter(figures.values()))]
    rows = [
        [region, *(f"{cells[f'{fault}, median'][0]:.1f}, {cells[f'{fault}, longest'][0]:.1f}" for fault in faults)]
        for region, cells in figures.items()
    ]
    longest = max(cells[f"{fault}, longest"][0] for cells in figures.values() for fault in faults)
    headline = (
        f"In one run with `SURVIVE REGION FAILURE`, {int(ranges):,} ranges and a clock error of {clock_error.replace('ms', ' ms')}, "
        f"all writers resumed [within {longest:.1f} s](docs/benchmarks.md#loss-of-a-region) of the loss of a region."
    )
    return Block([table(["Lost region", *(names[fault] for fault in faults)], rows)], headline=headline)


def overload(defaults: Figures, with_max_wait: Figures) -> Block:
    rows = []
    for settings, figures in [("The defaults", defaults), ("With `--max-wait`", with_max_wait)]:
        shares = [spread(figures[row]["percent"]) for row in ["goodput", "goodput with COPY"]]
        rows.append([settings, *shares, f"{figures['leases lost']['count'][0]:.0f}"])
    return Block([table(["Goodput, % of the peak", "Alone", "Beside `COPY`", "Leases lost"], rows)])


def online_ddl(figures: Figures) -> Block:
    details = {"add-column": " with `DEFAULT random()`, which rewrites the table"}
    rows = [
        [f"`{change}`{details.get(change, '')}", spread(cells["seconds"]), spread(cells["pause"]), f"{cells['retried'][0]:.0f}"]
        for change, cells in figures.items()
    ]
    return Block([table(["Change (one run each)", "Duration, s", "Pause, s", "Retried transactions"], rows)])


def schema_load(figures: Figures) -> Block:
    text, ratios = side_by_side("Seconds", {name.removesuffix(", s").capitalize(): cells for name, cells in figures.items()})
    return Block([text], [Comparison(f"{name} (600 statements)", ratio) for name, ratio in ratios.items()])


def backup(figures: Figures) -> Block:
    figures = {name[0].upper() + name[1:]: cells for name, cells in figures.items()}
    text, ratios = side_by_side("Step", {name: cells for name, cells in figures.items() if STANDBYS in cells})
    ours = [[name, spread(cells[LEASEHOLDER])] for name, cells in figures.items() if STANDBYS not in cells]
    comparisons = [
        Comparison("Full backup, against `pg_dump`", ratios["Full backup, s"]),
        Comparison("Restore, against `pg_restore`", ratios["Restore, s"]),
    ]
    return Block([text, table(["Without a counterpart", "Meridian"], ours)], comparisons)


def replication(big: Figures, one_range: Figures, split: Figures, sequencer: Figures, subscribing: Figures) -> Block:
    rows = []
    for layout, figures in [("All tables in one range", one_range), ("A range for each table", split)]:
        shares = [spread(figures["share of throughput"][slot]) for slot in ["unread slot", "consumer"]]
        delays = [spread(figures["delay"][rank]) for rank in ["median", "p99"]]
        rows.append([layout, spread(figures["throughput"]["without a slot"]), *shares, ", ".join(delays)])
    header = ["Publishing", "Per second without a slot", "Share left with an unread slot", "With `pg_recvlogical`", "Delay, s: median, p99"]

    subscriber = subscribing["subscriber"]
    transaction = {column: spread(samples) for column, samples in big["large transaction"].items()}
    notes = [
        f"- One step of the sequencer orders a backlog of small transactions at {spread(sequencer['sequencer']['per second'])} a second.",
        f"- At {number(median(subscriber['per second']))} transactions a second, half of PostgreSQL's peak, a subscriber is at most "
        f"{number(max(subscriber['seconds behind']))} s behind when the load stops.",
        f"- In one run, a transaction of {transaction['MiB']} MiB is applied in {transaction['applied']} s, and sent on to a consumer in "
        f"{transaction['sent']} s. With as much `--memory-mib`, no node exceeds {transaction['peak MiB']} MiB.",
    ]
    return Block([table(header, rows), "\n".join(notes)])


def vectors(figures: Figures) -> Block:
    def cell(cells: dict[str, list[float]], server: str) -> str:
        recall = cells.get(f"{server}, recall")
        return spread(cells[server]) + (f" ({recall[0]:.3f})" if recall else "")

    parts, comparisons = [], []
    for data in [name for name, cells in figures.items() if "shape" in cells]:
        count, dimensions = figures[data]["shape"]
        title = f"{count:,.0f} vectors (`{data}`) on one node, against pgvector without standbys, in CPU time"
        rows = []
        for name, cells in figures.items():
            if not name.startswith(f"{data}: "):
                continue
            label, ratio = name.removeprefix(f"{data}: "), cells["Meridian"][0] / cells["PostgreSQL"][0]
            rows.append([label, cell(cells, "Meridian"), cell(cells, "PostgreSQL"), number(ratio)])

            # The summary has the builds, and the searches at the default setting.
            if label == "Build":
                comparisons.append(Comparison(f"{title}: index build", ratio))
            elif "`ef_search = 40`" in label:
                recalls = " against ".join(f"{cells[f'{server}, recall'][0]:.2f}" for server in ["Meridian", "PostgreSQL"])
                comparisons.append(Comparison(f"{title}: {label.split(' at ')[0].lower()}, recall {recalls}", ratio))

        parts.append(table([f"`{data}`: {count:,.0f} rows, {dimensions:.0f} dimensions", "Meridian, ms", "pgvector, ms", "Ratio"], rows))
    return Block(parts, comparisons)


def expiry(figures: Figures) -> Block:
    load, job = figures["pgbench"], figures["job"]
    text = (
        f"Beside the job, pgbench keeps {spread(load['share beside the job'])} of its {number(median(load['per second alone']))} "
        f"transactions a second, and the job deletes {spread(job['rows a second beside pgbench'])} rows a second. "
        f"Alone, it deletes at least {spread(job['rows a second alone'])}."
    )
    return Block([text])


def statistics_cost(figures: Figures) -> Block:
    labels = {
        "pg_stat_statements": "`pg_stat_statements`",
        "all statistics": "With the counters of databases, tables and indexes",
        "tracing": "Recording a [trace](operations/tracing.md) that is not kept",
    }
    rows = [
        [label, *("{1:.1f} % ({0:.1f} to {2:.1f})".format(*figures[row][f"{protocol}, quartiles"]) for protocol in ["prepared", "simple"])]
        for row, label in labels.items()
    ]
    return Block([table(["Additional CPU time", "Prepared", "Simple protocol"], rows)])
