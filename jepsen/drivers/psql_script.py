"""Cuts a script that was written for psql into the statements that a server would get.

Of psql's own commands it knows those that end a statement (`\\g` and its kin), and `\\set` and `\\getenv`, by which scripts name their data
files. The others are passed over. A statement that needs a variable which only a result could have given is left out. `COPY … FROM` a
file becomes `COPY … FROM STDIN` with the file's bytes, so that no server has to see the file; `COPY … TO` a file is left out.
"""

import re
from pathlib import Path
from typing import NamedTuple

TOKEN = re.compile(
    r"""(?P<comment>--[^\n]*)
      | (?P<block>/\*)
      | (?P<quoted>[eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | (?P<tag>\$(?:[^\W\d]\w*)?\$).*?(?P=tag))
      | (?P<command>\\[^;\n][^\n]*)
      | (?P<variable>::|:'\w+'|:"\w+"|:[^\W\d]\w*)
      | (?P<word>\w[\w$]*)
      | (?P<other>\\;|.)""",
    re.VERBOSE | re.DOTALL,
)
COPY_FROM = re.compile(r"(?is)^(copy\b.*?\bfrom\s+)(stdin\b|'([^']*)')(.*)")
COPY_TO_FILE = re.compile(r"(?is)^copy\b.*\bto\s+'")
END_OF_DATA = re.compile(r"(?m)^\\\.$")
ROUTINE = re.compile(r"(?i)create\s+(or\s+replace\s+)?(function|procedure)\b")


class Statement(NamedTuple):
    line: int
    text: str
    # What COPY … FROM STDIN is sent.
    data: bytes = b""


class Script:
    """The statements of a text. `environment` is what `\\getenv` finds."""

    def __init__(self, text, environment):
        self.text, self.at, self.environment, self.variables = text, 0, environment, {}

    def __iter__(self):
        while self.at < len(self.text):
            line, text = self.next_text()
            statement = text and self.with_data(line, text)
            if statement:
                yield statement

    def next_text(self):
        """Reads to the end of a statement. Returns its line, and its text unless that lacks a variable."""
        parts, start, depth, is_whole = [], self.at, 0, True
        while token := TOKEN.match(self.text, self.at):
            self.at, kind, piece = token.end(), token.lastgroup, token.group()
            if kind == "block":
                self.skip_comment()
                piece = " "
            elif kind == "command" and not self.obey(piece):
                continue
            elif kind == "command" or (piece == ";" and depth <= 0):
                break
            elif kind == "variable" and piece != "::":
                # Within brackets a colon is more likely that of a slice.
                is_whole &= piece.strip(":'\"") in self.variables or "[" in parts
                piece = self.substituted(piece)
            elif piece in "()":
                depth += 1 if piece == "(" else -1
            elif piece.lower() in ("begin", "case", "end") and ROUTINE.match("".join(parts)):
                depth += -1 if piece.lower() == "end" else 1
            if kind != "comment" and (parts or not piece.isspace()):
                start = start if parts else token.start()
                parts.append(";" if piece == "\\;" else piece)
        return self.text.count("\n", 0, start) + 1, "".join(parts).strip() if is_whole else ""

    def skip_comment(self):
        depth = 1
        for mark in re.compile(r"/\*|\*/|\Z").finditer(self.text, self.at):
            depth += 1 if mark.group() == "/*" else -1
            self.at = mark.end()
            if depth == 0:
                return

    def obey(self, command):
        """Answers whether the command ends a statement."""
        name, *arguments = re.findall(r"'[^']*'|\S+", command)
        if name == "\\getenv" and arguments[1] in self.environment:
            self.variables[arguments[0]] = self.environment[arguments[1]]
        elif name == "\\set" and arguments:
            self.variables[arguments[0]] = "".join(self.substituted(part).strip("'") for part in arguments[1:])
        return name in ("\\g", "\\gx", "\\gset", "\\gexec", "\\gdesc", "\\crosstabview")

    def substituted(self, piece):
        value = self.variables.get(piece.strip(":'\"")) if piece.startswith(":") else None
        quote = piece[1:2] if piece[1:2] in "'\"" else ""
        return piece if value is None else quote + value + quote

    def with_data(self, line, text):
        copy = COPY_FROM.match(text)
        if not copy:
            return None if COPY_TO_FILE.match(text) else Statement(line, text)
        if copy[3] is not None:
            file = Path(copy[3])
            return Statement(line, f"{copy[1]}STDIN{copy[4]}", file.read_bytes()) if file.is_file() else None
        # A COPY that is meant to fail has no data behind it.
        first, end = self.text.find("\n", self.at) + 1, END_OF_DATA.search(self.text, self.at)
        if not end or re.search(r"(?im)^\s*copy\b.*;", self.text[first : end.start()]):
            return Statement(line, text)
        self.at = end.end()
        return Statement(line, text, self.text[first : end.start()].encode())


def is_ordered(text):
    """Whether the order of a statement's rows is promised: that of a window, an aggregate or a subquery is not theirs."""
    count = 1
    while count:
        text, count = re.subn(r"\([^()]*\)", " ", text)
    return re.search(r"(?i)\border\s+by\b", text) is not None
