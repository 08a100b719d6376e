"""Runs a client's own test suite, unpatched, on PostgreSQL 15 and on Meridian, and compares the tests that pass.

The suites also try default sockets and outside addresses, so they run in private namespaces. That needs root.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import psycopg
from applications import PREFIXES, Application
from psycopg import sql
from servers import eventually, running

PORT = 26100
URL = f"postgresql://postgres:unused@127.0.0.1:{PORT}"
POSTGRES = "/usr/lib/postgresql/15/bin"
TIMEOUT_SECONDS = 7200
PYTEST = ["-m", "pytest", "-q", "--timeout=300", "--tb=short", "--maxfail=100000", "--junitxml=results.xml"]
DJANGO_SETTINGS = f"""
SERVER = dict(ENGINE="django.db.backends.postgresql", USER="postgres", HOST="127.0.0.1", PORT={PORT})
DATABASES = dict(default=dict(SERVER, NAME="django"), other=dict(SERVER, NAME="other"))
SECRET_KEY = "tests"
USE_TZ = False
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
TEST_RUNNER = "xmlrunner.extra.djangotestrunner.XMLTestRunner"
TEST_OUTPUT_FILE_NAME = "results.xml"
"""


@dataclass
class Suite(Application):
    """A package, and the Python arguments that run its tests."""

    version: str
    packages: list[str]
    command: list[str]
    tests: list[str]
    setup: str = ""

    @property
    def prefix(self) -> Path:
        return PREFIXES.parent / "suites" / self.name

    @property
    def source(self) -> Path:
        return self.prefix / f"{self.name}-{self.version}"

    def needs(self, key: str) -> list[str]:
        tools = ["pip", "pytest==9.2.0", "pytest-timeout==2.4.0"]
        return [f"{self.name}=={self.version}", *tools, *self.packages] if key == "pip" else []

    def fetch_tests(self, psycopg_repository: str) -> None:
        if self.source.exists():
            return
        if self.name == "psycopg":
            # Its source distribution has no tests.
            subprocess.run(["git", "clone", "-q", "-b", self.version, psycopg_repository, self.source], check=True)
        else:
            download = ["download", "-q", "--no-deps", f"--no-binary={self.name}", f"{self.name}=={self.version}"]
            subprocess.run([self.prefix / "bin/pip", *download], cwd=self.prefix, check=True)
            subprocess.run(["tar", "-xf", f"{self.source}.tar.gz", "--no-same-owner"], cwd=self.prefix, check=True)
        # The unbuilt package would hide the installed one.
        shutil.rmtree(self.source / self.name, ignore_errors=True)

    def passing(self, server: str, command: list[str], settings: list[str]) -> set[str]:
        """Starts a server, and returns the tests that pass on it."""
        results = self.source / "results.xml"
        results.unlink(missing_ok=True)
        (self.prefix / "django_settings.py").write_text(DJANGO_SETTINGS)
        environment = {"PATH": self.search_path, "PYTHONPATH": str(self.prefix), "PYTHONHASHSEED": "0"}
        if self.name == "asyncpg":
            environment |= {"PGHOST": "127.0.0.1", "PGPORT": str(PORT), "PGUSER": "postgres"}

        started = time.monotonic()
        log = self.prefix / f"{server}.log"
        with running(command, self.prefix / f"{server}-server.log"), log.open("w") as output:
            prepare(settings, self.setup)
            run = ["timeout", str(TIMEOUT_SECONDS), "python", *self.command, *self.tests]
            subprocess.run(run, cwd=self.source, env=environment, stdout=output, stderr=output, check=False)

        passed = read_passed(results) if results.exists() else set()
        print(f"{server}: {len(passed)} pass in {time.monotonic() - started:.0f} s; see {log}", flush=True)
        return passed


SUITES = [
    Suite("asyncpg", "0.32.0", ["distro==1.9.0"], PYTEST, ["tests"]),
    Suite(
        "django",
        "5.2.20",
        ["psycopg[binary]==3.3.4", "unittest-xml-reporting==3.2.0"],
        ["tests/runtests.py", "--settings=django_settings", "--parallel=1", "--noinput"],
        ["postgres_tests"],
    ),
    Suite(
        "psycopg",
        "3.3.4",
        ["psycopg-binary==3.3.4", "psycopg-pool==3.3.1", "anyio==4.17.0"],
        [*PYTEST, f"--test-dsn={URL}/test", "-m", "not (slow or timing or flakey or mypy or proxy)"],
        ["tests"],
    ),
    Suite(
        "sqlalchemy",
        "2.0.59",
        ["psycopg2-binary==2.9.13"],
        [*PYTEST, "-p", "no:logging", f"--dburi={URL}/test"],
        ["test/dialect/postgresql", "test/dialect/test_suite.py"],
        "CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2;"
        "CREATE EXTENSION btree_gist; CREATE EXTENSION citext; CREATE EXTENSION hstore",
    ),
]


def prepare(settings: list[str], setup: str) -> None:
    with eventually(lambda: psycopg.connect(URL, autocommit=True)) as db:
        db.execute("CREATE DATABASE test")
        for setting in settings:
            name, _, value = setting.partition("=")
            db.execute(sql.SQL("ALTER ROLE postgres SET {} = {}").format(sql.Identifier(name), value))
    with psycopg.connect(f"{URL}/test", autocommit=True) as db:
        db.execute(setup.encode())


def read_passed(results: Path) -> set[str]:
    """A test passes only if its subtests and its teardown do."""
    seen, failed = set(), set()
    for case in ElementTree.parse(results).iter("testcase"):
        # SQLAlchemy names a class after the server's version.
        name = re.sub(r"_15_\d+$", "", case.attrib["classname"]) + "::" + case.attrib["name"]
        seen.add(name)
        if any(child.tag in ("failure", "error", "skipped") for child in case):
            failed.add(name)
    return seen - failed


def compare(suite: Suite, binary: str, settings: list[str]) -> float:
    """Returns the percentage of the tests that pass on PostgreSQL that also pass on Meridian."""
    with tempfile.TemporaryDirectory() as data:
        shutil.chown(data, "postgres")
        user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        initdb = [*user, f"{POSTGRES}/initdb", "--no-sync", "--auth=trust", "--locale=C.UTF-8", data]
        subprocess.run(initdb, cwd=data, stdout=subprocess.DEVNULL, check=True)
        postgres = [*user, f"{POSTGRES}/postgres", "-F", "-D", data, f"--port={PORT}", "--max_prepared_transactions=10"]
        expected = suite.passing("postgresql", postgres, [])
    if not expected:
        sys.exit("no test passes on PostgreSQL")

    with tempfile.TemporaryDirectory() as data:
        demo = [binary, "demo", "--nodes=1", f"--data={data}/demo", f"--sql-port={PORT}"]
        passed = expected & suite.passing("meridian", demo, ["default_transaction_isolation=read committed", *settings])

    for name in sorted(expected - passed):
        print(f"FAILED: {name}")
    share = 100 * len(passed) / len(expected)
    print(f"{suite.name} {suite.version}: {len(passed)} of {len(expected)}, {share:.1f} %")
    return share


def main() -> None:
    suites = {suite.name: suite for suite in SUITES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", choices=suites)
    parser.add_argument("--meridian", required=True, help="the server's binary")
    parser.add_argument("--only", nargs="+", help="tests, as the suite's runner names them")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting for Meridian")
    parser.add_argument("--floor", type=float, default=98, help="fail below this percentage")
    parser.add_argument("--psycopg-repository", default="https://github.com/psycopg/psycopg")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    suite = suites[arguments.suite]
    suite.tests = arguments.only or suite.tests

    if arguments.isolated:
        sys.exit(compare(suite, arguments.meridian, arguments.set) < arguments.floor)

    suite.install()
    suite.fetch_tests(arguments.psycopg_repository)
    unshare = ["unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child"]
    setup = 'ip link set lo up && mount -t tmpfs none /dev/shm && mount -m -t tmpfs none /run/postgresql && "$@"'
    os.execvp("unshare", [*unshare, "sh", "-c", setup, "sh", sys.executable, *sys.argv, "--isolated"])


if __name__ == "__main__":
    main()
