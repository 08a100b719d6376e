"""Forces an execution mode on Meridian, and counts the plans that ran in it."""

import re
from collections import Counter

import psycopg

SETTINGS = {
    "default": "SET vectorize = on",
    "vectorized": "SET vectorize = always; SET distsql = off",
    "distributed": "SET vectorize = always; SET distsql = always",
}
REMOTE_WORK = re.compile(r"(Nodes|Remote Fragments): [1-9]")


def analyze(connection: psycopg.Connection, query: str) -> str:
    """Runs a query, and returns its plan."""
    rows = connection.execute(f"EXPLAIN ANALYZE {query}".encode(), prepare=False)
    return "\n".join(row[0] for row in rows)


def remote_gateway(gateways: list[psycopg.Connection], tables: list[str]) -> psycopg.Connection:
    """The gateway that needs other nodes for the most tables."""

    def is_remote(gateway: psycopg.Connection, table: str) -> bool:
        query = f"SELECT count(*) FROM {table}"
        # A gateway learns the leaseholders by reading.
        gateway.execute(query.encode())
        return bool(REMOTE_WORK.search(analyze(gateway, query)))

    return max(gateways, key=lambda gateway: sum(is_remote(gateway, table) for table in tables))


class PlanCounts:
    """How many queries ran in each mode, according to EXPLAIN ANALYZE."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        self.fallbacks: list[str] = []

    def add(self, connection: psycopg.Connection, query: str) -> None:
        """Runs a query, and counts its plan."""
        plan = analyze(connection, query)
        self.counts["all"] += 1
        self.counts["vectorized"] += "Engine: DataFusion" in plan
        self.counts["distributed"] += bool(REMOTE_WORK.search(plan))
        if fallback := re.search("Run Again Locally: .*", plan):
            self.fallbacks.append(f"{query}\n    {fallback[0]}")

    def problems(self, forced: str) -> list[str]:
        """Reasons why the run did not test the forced mode."""
        if not self.counts[forced]:
            return [f"no plan ran {forced}"]
        # The fallback gives correct rows, and so would hide a plan that other nodes cannot run.
        if len(self.fallbacks) > self.counts["all"] // 100:
            return ["over 1% of the plans fell back to the gateway:", *sorted(self.fallbacks, key=len)[:5]]
        return []

    def __str__(self) -> str:
        return (
            f"of {self.counts['all']} plans, {self.counts['vectorized']} ran vectorized, "
            f"{self.counts['distributed']} on several nodes, {len(self.fallbacks)} fell back"
        )
