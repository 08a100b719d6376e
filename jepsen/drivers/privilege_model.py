"""The objects, rights and statements of the privilege matrix, read from sql/tests/privileges."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

DIRECTORY = Path(__file__).parents[2] / "sql/tests/privileges"
ACTOR = "matrix_actor"

ROWS = ["SELECT", "INSERT", "UPDATE", "DELETE"]
# For each kind of object, its keyword in GRANT and its privileges.
PRIVILEGES = {
    "TABLE": ("TABLE", [*ROWS, "TRUNCATE", "REFERENCES", "TRIGGER"]),
    "VIEW": ("TABLE", [*ROWS, "TRIGGER"]),
    "MATERIALIZED VIEW": ("TABLE", ["SELECT", "UPDATE"]),
    "SEQUENCE": ("SEQUENCE", ["USAGE", "SELECT", "UPDATE"]),
    "FUNCTION": ("FUNCTION", ["EXECUTE"]),
    "AGGREGATE": ("FUNCTION", ["EXECUTE"]),
    "PROCEDURE": ("PROCEDURE", ["EXECUTE"]),
    "TYPE": ("TYPE", ["USAGE"]),
    "DOMAIN": ("DOMAIN", ["USAGE"]),
    "SCHEMA": ("SCHEMA", ["USAGE", "CREATE"]),
    "DATABASE": ("DATABASE", ["CONNECT", "CREATE", "TEMPORARY"]),
}


@dataclass(frozen=True, order=True)
class Right:
    """Something that the actor has or lacks: an attribute, or membership in a role that `setup` creates."""

    name: str
    is_attribute: bool = False
    setup: str = ""


Rights = frozenset[Right]
SUPERUSER = Right("SUPERUSER", is_attribute=True)
INHERIT = Right("INHERIT", is_attribute=True)


def role_for(name: str, statement: str) -> Right:
    """A right held through a new role, whose name replaces `{}` in the statement."""
    role = f'"matrix {name}"'
    return Right(role, setup=f"CREATE ROLE {role}; {statement.format(role)}")


@dataclass(frozen=True)
class Object:
    """A line of the file `objects`."""

    kind: str
    signature: str
    definition: str

    @property
    def name(self) -> str:
        return self.signature.split("(")[0]

    def ownership(self) -> Right:
        """Comes without privileges, so that each of those is a right of its own."""
        statement = f"ALTER {self.kind} {self.signature} OWNER TO {{0}}"
        if self.kind in PRIVILEGES:
            statement += f"; REVOKE ALL ON {PRIVILEGES[self.kind][0]} {self.signature} FROM PUBLIC, {{0}}"
        return role_for(f"owns {self.name}", statement)

    def rights(self, with_options: bool) -> Iterator[Right]:
        if self.kind == "ATTRIBUTE":
            yield Right(self.name, is_attribute=True)
        elif self.kind == "ROLE":
            yield Right(self.name)
            if with_options:
                yield role_for(f"admin of {self.name}", f"GRANT {self.name} TO {{}} WITH ADMIN OPTION")
        elif self.kind == "RIGHT":
            yield role_for(self.name, self.definition.split(" -- ")[0])
        elif self.kind != "PART":
            yield self.ownership()
            keyword, privileges = PRIVILEGES.get(self.kind, ("", []))
            for privilege in privileges:
                grant = f"GRANT {privilege} ON {keyword} {self.signature} TO {{}}"
                yield role_for(f"{privilege} {self.name}", grant)
                if with_options:
                    yield role_for(f"grants {privilege} {self.name}", f"{grant} WITH GRANT OPTION")


@dataclass(frozen=True)
class Statement:
    """A row of the matrix. If it has an `undo`, it runs outside a transaction block."""

    text: str
    undo: str | None
    objects: tuple[Object, ...]

    def rights(self) -> Rights:
        with_options = re.search("GRANT|REVOKE|ADMIN", self.text) is not None
        return frozenset({INHERIT}.union(*(each.rights(with_options) for each in self.objects)))


def lines_of(name: str) -> list[str]:
    """Without comments. An indented line continues the one before."""
    text = re.sub(r"\n +", " ", (DIRECTORY / name).read_text())
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def read_objects() -> list[Object]:
    objects = []
    for line in lines_of("objects"):
        head, definition = line.split(":", 1)
        kind, signature = head.rsplit(" ", 1)
        objects.append(Object(kind, signature, definition.strip()))
    return objects


def mentioned(text: str, objects: list[Object]) -> tuple[Object, ...]:
    """The objects that a text names, those that their definitions name, and so on."""
    found: list[Object] = []
    texts = [text]
    while texts:
        text = texts.pop()
        for each in objects:
            if each.name in text and each not in found and re.search(rf"\b{re.escape(each.name)}(?!\w)", text):
                found.append(each)
                texts.append(each.definition)
    return tuple(found)


def expand(template: str) -> list[str]:
    """Every choice among the alternatives `{a | b}`, which may nest."""
    # For each open brace: the texts before it, and its finished alternatives.
    stack: list[tuple[list[str], list[str]]] = []
    texts = [""]
    for token in re.split(r"([{|}])", template):
        if token == "{":
            stack.append((texts, []))
            texts = [""]
        elif token == "|":
            stack[-1][1].extend(texts)
            texts = [""]
        elif token == "}":
            prefixes, alternatives = stack.pop()
            texts = [prefix + each.strip() for prefix in prefixes for each in alternatives + texts]
        else:
            texts = [text + token for text in texts]
    return texts


def read_statements(objects: list[Object]) -> list[Statement]:
    lists: dict[str, str] = {}
    statements = []
    for written in lines_of("statements"):
        line = re.sub(r"(?<=.)\$[A-Z]+", lambda name: lists[str(name[0])], written)
        if line.startswith("$"):
            name, alternatives = line.split(" = ", 1)
            lists[name] = f"{{{alternatives}}}"
            continue

        for expanded in expand(line):
            text, has_undo, undo = expanded.partition(" UNDO")
            statements.append(Statement(text, undo if has_undo else None, mentioned(text, objects)))
    return statements
