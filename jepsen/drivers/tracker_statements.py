"""Generates the statements that an application might send to tracker.sql.

A statement joins relations along their IDs. It is narrowed by a selective condition, which may sit on any relation or in a subquery,
or it asks for the first rows of an order. The generator knows nothing of either planner.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from random import Random

import tracker_model as model
from read_counts import Statement
from tracker_model import ENTITIES, ORDERED, Relation


@dataclass
class Select:
    """The FROM and WHERE clauses of a query."""

    source: str
    domains: dict[str, str]
    # Columns that identify a row, and so make an order total.
    key: list[str]
    conditions: list[str] = field(default_factory=list)

    def columns(self, domains: Collection[str]) -> list[str]:
        return [name for name, domain in self.domains.items() if domain in domains]

    def __str__(self) -> str:
        return f"FROM {self.source}" + (f" WHERE {' AND '.join(self.conditions)}" if self.conditions else "")


def listed(columns: list[str]) -> str:
    return ", ".join(dict.fromkeys(columns))


class Generator(Random):
    """Makes one statement. Its variants differ only in their values."""

    def __init__(self, seed: str) -> None:
        super().__init__(seed)
        self.values = Random(f"values of {seed}")
        self.has_parameters = self.chance(0.5)
        self.parameters: list[str | None] = []
        self.features: set[str] = set()
        self.ctes: list[str] = []
        self.aliases = 0

    def chance(self, share: float) -> bool:
        return self.random() < share

    def pick(self, weights: dict[str, int]) -> str:
        """Chooses a feature, and records it."""
        feature = self.choices(list(weights), list(weights.values()))[0]
        self.features.add(feature)
        return feature

    def alias(self) -> str:
        self.aliases += 1
        return f"r{self.aliases}"

    def literal(self, value: int | str) -> str:
        if not self.has_parameters:
            return repr(value)
        self.parameters.append(str(value))
        return f"${len(self.parameters)}"

    def fill(self, template: str, column: str, domain: str) -> str:
        position = 0.0

        def value(mark: re.Match[str]) -> str:
            nonlocal position
            if mark[0] == "?":
                position = model.draw(self.values)
            return self.literal(model.value_at(domain, position, 0 if mark[0] == "?" else self.randint(1, 4)))

        return re.sub(r"\?\+?", value, re.sub("@(?!>|example)", column, template))

    def item(self, relation: Relation) -> Select:
        alias = self.alias()
        self.features.add(relation.feature)
        domains = {f"{alias}.{name}": domain for name, domain in relation.domains.items()}
        return Select(f"{relation.sql} {alias}", domains, [f"{alias}.{name}" for name in relation.key])

    def neighbor(self, select: Select) -> tuple[Select, str, str]:
        """A relation that can be joined, its column, and the column of `select` that it equals."""
        while True:
            outer = self.choice(select.columns(ENTITIES))
            relation = self.choice(model.VIEWS if self.chance(0.2) else model.TABLES)
            name = self.choice(list(relation.domains))
            follows_key = relation.key == [name] or outer.endswith(".id") or select.key == [outer]
            if relation.domains[name] == select.domains[outer] and (follows_key or self.chance(0.1)):
                item = self.item(relation)
                return item, f"r{self.aliases}.{name}", outer

    def derived(self, select: Select, tail: str = "") -> Relation:
        names = {column: column.replace(".", "_") for column in select.domains}
        sql = f"(SELECT {', '.join(f'{column} AS {name}' for column, name in names.items())} {select}{tail})"
        return Relation(sql, "", [names[column] for column in select.key], {names[c]: d for c, d in select.domains.items()})

    def root(self, depth: int) -> Select:
        form = self.pick({"": 16, "derived table": depth, "CTE": depth})
        if not form:
            return self.item(self.choice(model.VIEWS if self.chance(0.25) else model.LARGE_TABLES))
        relation = self.derived(self.select(0, is_narrow=False))
        return self.item(self.named(relation, "") if form == "CTE" else relation)

    def named(self, relation: Relation, option: str) -> Relation:
        name = self.alias()
        self.ctes.append(f"{name} AS {option}{relation.sql}")
        return replace(relation, sql=name)

    def small_root(self) -> Select:
        """A source that has few rows by itself."""
        form = self.pick({"joined page": 3, "materialized CTE": 2, "VALUES": 2, "table function": 2, "recursion": 2})
        if form == "joined page":
            inner = self.select(0, is_narrow=self.chance(0.4))
            return self.item(self.derived(inner, self.first_rows(inner)))
        if form == "materialized CTE":
            return self.item(self.named(self.derived(self.select(0)), "MATERIALIZED "))
        if form == "table function":
            return self.item(replace(model.TICKETS, sql=self.fill("tickets_of(?)", "", "user")))

        domain, table, parent = self.choice([("user", "users", "manager_id"), ("ticket", "tickets", "parent_id")])
        if form == "VALUES":
            sql = self.fill("(SELECT * FROM (VALUES (?::int), (?+::int)) v(id))", "", domain)
        else:
            link = self.choice([f"n.{parent} = tree.id", f"n.id = tree.{parent}"])
            start = self.fill(f"SELECT id, {parent} FROM {table} WHERE id = ?", "", domain)
            step = f"SELECT n.id, n.{parent} FROM {table} n JOIN tree ON {link}"
            sql = f"(WITH RECURSIVE tree AS ({start} UNION ALL {step}) SELECT id FROM tree)"
        return self.item(Relation(sql, "", ["id"], {"id": domain}))

    def join(self, select: Select) -> None:
        item, inner, outer = self.neighbor(select)
        kind = self.pick({"JOIN": 24, "LEFT JOIN": 14, "RIGHT JOIN": 1, "FULL JOIN": 1, "lateral": 4, "nested join": 2})
        is_to_one = item.key == [inner] and kind in ("JOIN", "LEFT JOIN")
        on = f"{inner} = {outer}" + (f" AND {self.broad(item)}" if self.chance(0.15) else "")
        if kind == "lateral":
            item.conditions.append(on)
            item = self.item(self.derived(item, self.first_rows(item, self.choice([1, 3]))))
            kind, on = self.choice(["JOIN LATERAL", "LEFT JOIN LATERAL"]), "true"
        elif kind == "nested join":
            self.join(item)
            kind, item.source = "LEFT JOIN", f"({item.source})"

        select.source += f" {kind} {item.source} ON {on}"
        select.domains |= item.domains
        select.key += [] if is_to_one else item.key

    def broad(self, select: Select) -> str:
        column = self.choice(select.columns(model.BROAD) + 2 * select.columns(["small", "flag", "state"]))
        return self.fill(self.choice(model.BROAD[select.domains[column]]), column, select.domains[column])

    def selective(self, select: Select, depth: int) -> str:
        form = self.pick({"": 12, "OR": 2 * min(depth, 1), "semi join": 3 * depth, "scalar subquery": min(depth, 1)})
        if form == "OR":
            extra = f" AND {self.broad(select)}" if self.chance(0.3) else ""
            return f"({self.selective(select, 0)}{extra} OR {self.selective(select, depth - 1)})"
        if form == "semi join":
            return self.existence(select, self.pick({"EXISTS": 4, "IN": 4, "ANY of ARRAY": 1}), depth - 1, is_narrow=True)
        if form == "scalar subquery":
            item, inner, outer = self.neighbor(select)
            item.conditions.append(self.selective(item, 0))
            return f"{outer} = (SELECT max({inner}) {item})"

        column = self.choice(select.columns(model.SELECTIVE))
        templates = model.SELECTIVE[select.domains[column]]
        name = self.pick({name: len(templates) if name == "equal" else 1 for name in templates})
        return self.fill(templates[name], column, select.domains[column])

    def existence(self, select: Select, form: str, depth: int, is_narrow: bool) -> str:
        item, inner, outer = self.neighbor(select)
        if self.chance(0.25):
            self.join(item)
        if is_narrow:
            item.conditions.append(self.selective(item, depth))
        if self.chance(0.3):
            item.conditions.append(self.broad(item))

        if form.endswith("EXISTS"):
            item.conditions.append(f"{inner} = {outer}")
            return f"{form} (SELECT 1 {item})"
        query = f"(SELECT {inner} {item})"
        return f"{outer} {form} {query}" if form.endswith("IN") else f"{outer} = ANY (ARRAY{query})"

    def select(self, depth: int, is_narrow: bool = True) -> Select:
        is_small = is_narrow and depth > 0 and self.chance(0.12)
        select = self.small_root() if is_small else self.root(min(depth, 1))
        joins = self.choice([0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 3, 5] if depth else [0, 0, 1])
        for _ in range(max(joins, is_small)):
            self.join(select)
        self.restrict(select, depth, is_narrow and not is_small)
        return select

    def restrict(self, select: Select, depth: int, is_narrow: bool) -> None:
        for _ in range(is_narrow * self.choice([1] * 9 + [2])):
            select.conditions.append(self.selective(select, depth))
        for _ in range(self.choice([0, 0, 0, 1, 1, 2])):
            select.conditions.append(self.broad(select))
        if depth and self.chance(0.2):
            form = self.pick({"EXISTS": 3, "NOT EXISTS": 3, "IN": 1, "NOT IN": 1})
            select.conditions.append(self.existence(select, form, 0, is_narrow=form == "NOT IN" or self.chance(0.2)))
        self.shuffle(select.conditions)

    def sort_column(self, select: Select) -> str:
        return self.choice(select.columns(ORDERED) + 4 * (select.columns(["time", "name"]) + select.key[:1]))

    def order(self, columns: list[str]) -> str:
        first = self.choice(["", " DESC"])
        rest = first if self.chance(0.8) else ""
        return " ORDER BY " + ", ".join(name + (rest if at else first) for at, name in enumerate(dict.fromkeys(columns)))

    def limit(self) -> str:
        return f" LIMIT {self.literal(self.choice([1, 5, 10, 20, 50]))}" + (" OFFSET 40" if self.chance(0.1) else "")

    def first_rows(self, select: Select, count: int = 0) -> str:
        return self.order([self.sort_column(select), *select.key]) + (f" LIMIT {count}" if count else self.limit())

    def computed(self, select: Select) -> str:
        """A value that takes more reads for each row."""
        form = self.pick({"counting subquery": 2, "max subquery": 1, "first-row subquery": 2, "EXISTS value": 1, "function": 2})
        if form == "function" and (columns := select.columns(["user", "ticket"])):
            column = self.choice(columns)
            return f"{'last_action' if select.domains[column] == 'user' else 'has_comments'}({column})"
        if form == "EXISTS value":
            return self.existence(select, "EXISTS", 0, is_narrow=False)

        item, inner, outer = self.neighbor(select)
        item.conditions.append(f"{inner} = {outer}")
        if form == "first-row subquery":
            return f"(SELECT {self.choice(list(item.domains))} {item}{self.first_rows(item, 1)})"
        return f"(SELECT {f'max({self.sort_column(item)})' if form == 'max subquery' else 'count(*)'} {item})"

    def outputs(self, select: Select) -> str:
        columns = self.choices(list(select.domains), k=self.randint(1, 4))
        return listed(columns + ([self.computed(select)] if self.chance(0.2) else []))

    def page(self) -> Statement:
        select = self.select(1, is_narrow=self.chance(0.45))
        column, outputs = self.sort_column(select), self.outputs(select)
        form = self.pick({"page": 10, "page with ties": 3, "keyset page": 3, "any rows": 1, "DISTINCT ON": 1, "window": 1})
        keys = list(dict.fromkeys([column, *select.key]))
        if form == "any rows":
            return Statement(f"SELECT {outputs} {select}{self.limit()}", compared_columns=0)
        if form == "page with ties":
            return Statement(f"SELECT {column}, {outputs} {select}{self.order([column])}{self.limit()}", True, 1)

        order = self.order(keys)
        if form == "keyset page":
            values = [self.fill("?", "", select.domains[key]) for key in keys[:2]]
            by = "<" if "DESC" in order else ">"
            as_rows = f"({listed(keys[:2])}) {by} ({', '.join(values)})"
            spelled = f"({column} {by} {values[0]} OR {column} = {values[0]} AND {keys[:2][-1]} {by} {values[-1]})"
            select.conditions.append(self.choice([as_rows, as_rows, spelled]))
        elif form == "DISTINCT ON":
            outputs = f"DISTINCT ON ({column}) {outputs}"
        elif form == "window":
            outputs += f", {self.choice(['row_number()', f'lag({column})', 'count(*)'])} OVER ({order.strip()})"
        return Statement(f"SELECT {outputs} {select}{order}{self.limit()}", True)

    def summary(self) -> Statement:
        form = self.pick({"count": 3, "min and max": 3, "groups": 3, "page of groups": 2, "DISTINCT": 2, "existence": 2})
        select = self.select(1, is_narrow=self.chance(0.95 if form in ("count", "groups") else 0.6))
        column, group = self.sort_column(select), self.choice(select.columns([*ENTITIES, "state", "small"]))
        if form == "count":
            return Statement(f"SELECT count({self.choice(['*', f'DISTINCT {column}'])}) {select}")
        if form == "min and max":
            return Statement(f"SELECT {listed([name + f'({column})' for name in self.choices(['min', 'max'], k=2)])} {select}")
        if form == "existence":
            return Statement(f"SELECT EXISTS (SELECT 1 {select})")
        if form == "DISTINCT":
            return Statement(f"SELECT DISTINCT {group} {select}{self.order([group])}{self.limit()}", True)

        sql = f"SELECT {group}, count(*), max({column}) {select} GROUP BY {group}" + self.choice(["", "", " HAVING count(*) > 1"])
        return Statement(sql) if form == "groups" else Statement(sql + self.order([group]) + self.limit(), True)

    def search(self) -> Statement:
        select = self.select(self.choice([1, 1, 2]))
        return Statement(f"SELECT {self.outputs(select)} {select}")

    def combination(self) -> Statement:
        operator = self.pick({"UNION ALL": 4, "UNION": 2, "INTERSECT": 1, "EXCEPT": 1})
        is_page = self.chance(0.5)
        arms = [self.select(0, is_narrow=not (is_page and operator == "UNION ALL" and self.chance(0.5))) for _ in range(2)]
        sql = f" {operator} ".join(f"SELECT {self.choice(arm.columns(ENTITIES))} {arm}" for arm in arms)
        return Statement(sql + self.order(["1"]) + self.limit(), True) if is_page else Statement(sql)

    def change(self) -> Statement:
        table = self.choice(model.LARGE_TABLES)
        target, verb = self.item(table), self.pick({"UPDATE": 2, "DELETE": 1})
        form, joined = self.pick({"": 4, "joined write": 3, "queue": 2}), ""
        if form == "joined write":
            item, inner, outer = self.neighbor(target)
            target.conditions += [f"{inner} = {outer}", self.selective(self.choice([item, item, target]), 0)]
            joined = f" {'FROM' if verb == 'UPDATE' else 'USING'} {item.source}"
        elif form == "queue":
            item = self.item(table)
            self.restrict(item, 0, is_narrow=self.chance(0.5))
            tail = self.first_rows(item, self.choice([1, 10])) + self.choice(["", " FOR UPDATE", " FOR UPDATE SKIP LOCKED"])
            target.conditions.append(f"({listed(target.key)}) IN (SELECT {listed(item.key)} {item}{tail})")
        else:
            self.restrict(target, 1, is_narrow=True)

        column = self.choice(target.columns(["small", "flag"]))
        head = f"DELETE FROM {target.source}"
        if verb == "UPDATE":
            value = f"({self.computed(target) if self.chance(0.25) else column} IS NULL)"
            head = f"UPDATE {target.source} SET {column.split('.')[1]} = {value}{'::int' * (target.domains[column] == 'small')}"
        sql = f"{head}{joined} WHERE {' AND '.join(target.conditions)} RETURNING {listed([*target.key, column])}"
        if self.pick({"": 4, "writing CTE": 1}):
            changed = self.item(self.named(replace(table, sql=f"({sql.split(' RETURNING')[0]} RETURNING r1.*)"), ""))
            self.join(changed)
            sql = f"SELECT count(*) {changed}"
        return Statement(sql, is_write=True)

    def upsert(self) -> Statement:
        select = self.select(1)
        query = f"SELECT coalesce({self.choice(select.columns(ENTITIES))}, 0) AS id, count(*) AS n {select} GROUP BY 1"
        if self.pick({"INSERT": 2, "MERGE": 1}) == "INSERT":
            sql = f"INSERT INTO totals {query} ON CONFLICT (id) DO UPDATE SET amount = totals.amount + excluded.amount RETURNING *"
        else:
            actions = "WHEN MATCHED THEN UPDATE SET amount = n WHEN NOT MATCHED THEN INSERT VALUES (s.id, n)"
            sql = f"MERGE INTO totals USING ({query}) s ON s.id = totals.id {actions}"
        return Statement(sql, is_write=True)

    def statement(self) -> Statement:
        forms = [self.search, self.page, self.summary, self.combination, self.change, self.upsert]
        statement = self.choices(forms, [30, 35, 18, 4, 10, 3])[0]()
        if self.ctes:
            statement.sql = f"WITH {', '.join(self.ctes)} {statement.sql}"
        return replace(statement, parameters=self.parameters, features=self.features - {""})


def generate(name: str) -> Statement:
    """The statement of this name. Some are prepared and first run with other values, so that a generic plan may take over."""
    generator = Generator(name)
    statement = replace(generator.statement(), name=name)
    if statement.parameters and not statement.is_write and generator.chance(0.1):
        statement.features.add("seventh execution")
        for run in range(6):
            variant = Generator(name)
            variant.values.seed(f"run {run} of {name}")
            statement.earlier_parameters.append(variant.statement().parameters)
    return statement
