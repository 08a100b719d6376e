"""Describes the tables and views of tracker.sql to the generator of statements."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from random import Random

# The domains whose values are IDs, and the largest of each. Columns of the same one can be joined.
ENTITIES = {"org": 100, "user": 4000, "project": 500, "label": 500, "ticket": 20000}

# Conditions by domain and name. `@` is the column, `?` a value, and `?+` a value shortly after the previous one.
BY_ID = {
    "equal": "@ = ?",
    "list": "@ IN (?, ?, ?)",
    "array": "@ = ANY (ARRAY[?::int, ?::int])",
    "range": "@ BETWEEN ? AND ?+",
    "optional parameter": "(?::int IS NULL OR @ = ?)",
    "coalesced parameter": "@ = coalesce(?, @)",
    "unnested list": "@ IN (SELECT unnest(ARRAY[?::int, ?::int]))",
    "computed value": "@ = ?::bigint + 1",
}
SELECTIVE = {domain: BY_ID for domain in [*ENTITIES, "serial"]} | {
    "user": BY_ID | {"function value": "@ = user_by_email('User' || ?::int || '@example.test')"},
    "slug": {"equal": "@ = ?", "list": "@ IN (?, ?)"},
    "ref": {"equal": "@ = ?", "prefix": "@ LIKE ? || '%'", "regex": "@ ~ ('^' || ?)", "starts with": "starts_with(@, ?)"},
    "email": {"expression index": "lower(@) = lower(?)", "expression list": "lower(@) IN (lower(?), lower(?))"},
    "name": {"collated range": "@ >= ? AND @ < ?+"},
    "time": {
        "time range": "@ >= ? AND @ < ?+",
        "recent": "@ > moment(20000) - interval '1 day'",
        "relative to now()": "@ > now() - (now() - '2025-02-19')",
    },
    "date": {"equal": "@ = ?", "date range": "@ BETWEEN ? AND ?+"},
    "state": {"rare value": "@ = 'blocked'", "partial index": "@ = 'open'"},
    "tags": {"contains": "@ @> ARRAY[?::int]", "overlaps": "@ && ARRAY[?::int, ?::int]"},
    "fields": {"expression index": "@ ->> 'customer' = ?"},
}
BROAD = {domain: ["@ IS NULL", "@ IS NOT NULL", "@ <> ?", "@ > ?"] for domain in [*ENTITIES, "serial", "date"]} | {
    "small": ["@ = ?", "@ >= ?", "@ IN (?, ?)", "@ <= ?"],
    "flag": ["@", "NOT @", "@ IS TRUE", "@ = false"],
    "state": ["@ = ?", "@ <> 'closed'", "@ IN ('open', 'blocked')"],
    "time": ["@ < ?", "@ >= ?"],
    "cost": ["@ > ?", "coalesce(@, 0) < ?"],
    "text": ["@ LIKE '%a%'"],
    "tags": ["@ @> ARRAY[2]"],
}
ORDERED = {*ENTITIES, "serial", "time", "date", "name", "ref", "small", "cost"}


@dataclass
class Relation:
    """Anything that FROM can name."""

    sql: str
    feature: str
    key: list[str]
    domains: dict[str, str]


def relation(name: str, feature: str, key: str, columns: str) -> Relation:
    """`columns` lists `name:domain`, or one word if both are the same."""
    return Relation(name, feature, key.split(), {word.split(":")[0]: word.split(":")[-1] for word in columns.split()})


USER = "id:user org_id:org manager_id:user email name active:flag"
CARD = "id:ticket project_id:project author_id:user assignee_id:user state ref created:time"
TICKET = f"{CARD} parent_id:ticket priority:small due:date cost tags fields"
POST = "id:serial ticket_id:ticket created:time"
TICKETS = relation("tickets", "", "id", TICKET)
USERS = relation("users", "", "id", USER)
LARGE_TABLES = [
    TICKETS,
    TICKETS,
    USERS,
    relation("comments", "", "id", f"{POST} author_id:user score:small visible:flag body:text"),
    relation("ticket_labels", "", "ticket_id label_id", "ticket_id:ticket label_id:label weight:small"),
    relation("events", "partitions", "id", f"{POST} actor_id:user kind:small"),
]
TABLES = [
    *LARGE_TABLES,
    relation("orgs", "", "id", "id:org slug tier:small"),
    relation("projects", "", "id", "id:project org_id:org owner_id:user slug public:flag"),
    relation("labels", "", "id", "id:label slug"),
]
VIEWS = [
    relation("open_tickets", "filtering view", "id", TICKET),
    relation("active_users", "barrier view", "id", USER),
    relation("ticket_cards", "joining view", "id", f"{CARD} org_id:org email name"),
    relation("comment_counts", "grouping view", "ticket_id", "ticket_id:ticket total:small"),
    relation("workloads", "view that joins and groups", "id", "id:user org_id:org total:small"),
    relation("activity", "UNION ALL view", "id source", f"{POST} author_id:user source:small"),
    relation("participants", "UNION view", "ticket_id author_id", "ticket_id:ticket author_id:user"),
    relation("numbered_comments", "window view", "ticket_id place", "ticket_id:ticket score:small place:small"),
    relation("last_comments", "DISTINCT ON view", "ticket_id", "ticket_id:ticket score:small body:text"),
]


def draw(random: Random) -> float:
    """A position among a domain's values, from 0 to 1. The first ID is the most common one in the data."""
    return 0 if random.random() < 0.04 else random.random()


def value_at(domain: str, position: float, step: int) -> int | str:
    """The value so many small steps after a position."""

    def among(count: int) -> int:
        return int(position * count) + step

    if domain in ENTITIES or domain == "serial":
        return 1 + among(ENTITIES.get(domain, 20000))
    moment = datetime.fromisoformat("2024-01-01") + timedelta(hours=10 * among(1000))
    values: dict[str, int | str] = {
        "slug": f"s{1 + among(99)}",
        "ref": f"T-{100 + among(3000)}",
        "email": f"User{1 + among(4000)}@example.test",
        "name": f"{among(4090):03x}",
        "time": str(moment),
        "date": str(moment.date()),
        "state": ["closed", "open", "blocked"][among(3) % 3],
        "tags": 1 + among(500),
        "fields": f"c{1 + among(2000)}",
        "small": among(5),
        "cost": among(250),
    }
    return values[domain]
