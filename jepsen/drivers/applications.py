"""Installs the applications of jepsen/applications, and runs each through all three nodes of a demo cluster."""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psycopg
from psycopg import sql
from servers import eventually, running

SCRIPTS = Path(__file__).resolve().parent.parent / "applications"
PREFIXES = Path(os.environ.get("MERIDIAN_DRIVERS", Path.home() / ".cache/meridian/drivers")) / "applications"
TIMEOUT_SECONDS = 900
# Unpacks packages and their missing dependencies into $0. Installing them would start their services.
UNPACK_DEBIAN = """
mkdir -p "$0/archives/partial"
apt-get install -qq --download-only --reinstall --no-install-recommends -o Debug::NoLocking=1 -o Dir::Cache::archives="$0/archives" "$@"
for archive in "$0"/archives/*.deb; do dpkg-deb -x "$archive" "$0"; done"""


@dataclass
class Application:
    """A script, and what its `# key: value` lines ask for."""

    name: str

    @property
    def script(self) -> Path:
        return SCRIPTS / f"{self.name}.sh"

    @property
    def prefix(self) -> Path:
        return PREFIXES / self.name

    @property
    def database(self) -> str:
        return "app_" + self.name.replace("-", "_")

    @property
    def log(self) -> Path:
        return PREFIXES / f"{self.name}.log"

    @property
    def search_path(self) -> str:
        directories = [str(self.prefix / name) for name in ["bin", "node_modules/.bin", "usr/bin", "usr/sbin"]]
        return ":".join([*directories, os.environ["PATH"]])

    def needs(self, key: str) -> list[str]:
        return " ".join(re.findall(f"^# {key}: (.*)", self.script.read_text(), re.MULTILINE)).split()

    def install(self) -> None:
        prefix = str(self.prefix)
        commands = []
        if packages := self.needs("apt"):
            commands.append(["bash", "-ec", UNPACK_DEBIAN, prefix, *packages])
        if packages := self.needs("conda"):
            commands.append(["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", *packages])
        if packages := self.needs("pip"):
            commands.append([sys.executable, "-m", "uv", "venv", "-q", prefix])
            commands.append([sys.executable, "-m", "uv", "pip", "install", "-q", "--python", prefix, *packages])
        if packages := self.needs("npm"):
            commands.append(["npm", "install", "-s", "--no-audit", "--ignore-scripts", "--prefix", prefix, *packages])

        stamp = self.prefix / "installed"
        if not commands or (stamp.exists() and stamp.read_text() == repr(commands)):
            return
        shutil.rmtree(prefix, ignore_errors=True)
        for command in commands:
            subprocess.run(command, check=True, env={**os.environ, "PATH": self.search_path})
        stamp.write_text(repr(commands))

    def create_database(self, port: int) -> None:
        database = sql.Identifier(self.database)
        with psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True) as db:
            db.execute(sql.SQL("DROP DATABASE IF EXISTS {} WITH (FORCE)").format(database))
            db.execute(sql.SQL("CREATE DATABASE {} TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'").format(database))
            if level := " ".join(self.needs("isolation")):
                db.execute(sql.SQL("ALTER DATABASE {} SET default_transaction_isolation = {}").format(database, level))

    def environment(self, sql_port: int, http_port: int, directory: Path) -> dict[str, str]:
        return {
            "PATH": self.search_path,
            "PREFIX": str(self.prefix),
            "LD_LIBRARY_PATH": ":".join(map(str, self.prefix.glob("usr/lib/*-linux-gnu"))),
            "HOME": str(directory),
            "LC_ALL": "C.UTF-8",
            "BASH_ENV": str(SCRIPTS / "common"),
            "DO_NOT_TRACK": "1",
            "PGHOST": "127.0.0.1",
            "PGPORT": str(sql_port),
            "PGUSER": "postgres",
            "PGDATABASE": self.database,
            "DATABASE_URL": f"postgresql://postgres@127.0.0.1:{sql_port}/{self.database}",
            "HTTP_PORT": str(http_port),
        }

    def run(self, sql_port: int, http_port: int, directory: Path) -> bool:
        self.create_database(sql_port)
        (directory / "node_modules").symlink_to(self.prefix / "node_modules")
        PREFIXES.mkdir(parents=True, exist_ok=True)
        with self.log.open("w") as output:
            process = subprocess.Popen(
                ["timeout", str(TIMEOUT_SECONDS), "bash", self.script],
                cwd=directory,
                env=self.environment(sql_port, http_port, directory),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            return process.wait() == 0
        finally:
            # Ends the servers that the script has started.
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def balanced_cluster(binary: str, port: int) -> Iterator[int]:
    """Three nodes behind HAProxy, which gives each new connection to the next node. Yields HAProxy's port."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        servers = "".join(f"  server n{node} 127.0.0.1:{port + node}\n" for node in [1, 2, 3])
        config = directory / "haproxy.cfg"
        config.write_text(f"global\n  maxconn 400\nlisten sql\n  bind 127.0.0.1:{port}\n  balance roundrobin\n{servers}")
        flags = [f"--data={name}/demo", f"--sql-port={port + 1}", f"--http-port={port + 4}"]
        with (
            running([binary, "demo", *flags], directory / "meridian.log"),
            running([shutil.which("haproxy") or "/usr/sbin/haproxy", "-f", str(config)], directory / "haproxy.log"),
        ):
            eventually(lambda: psycopg.connect(host="127.0.0.1", port=port + 3, user="postgres")).close()
            yield port


def check(application: Application, sql_port: int, http_port: int) -> bool:
    if application.needs("conda") and not shutil.which("micromamba"):
        print(f"SKIPPED: {application.name} needs micromamba")
        return True

    application.install()
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as name:
        passed = application.run(sql_port, http_port, Path(name))
    if not passed:
        print(f"The end of {application.log}:\n{application.log.read_text(errors='replace')[-2000:]}")
    print(f"{'ok' if passed else 'FAILED'}: {application.name} in {time.monotonic() - started:.0f} s", flush=True)
    return passed


def main() -> None:
    names = sorted(script.stem for script in SCRIPTS.glob("*.sh"))
    parser = argparse.ArgumentParser(description=__doc__)
    server = parser.add_mutually_exclusive_group(required=True)
    server.add_argument("--meridian", help="the server's binary")
    server.add_argument("--server-port", type=int, help="use this local server, and replace its databases app_*")
    parser.add_argument("--port", type=int, default=27200, help="the first of 9 free ports")
    parser.add_argument("--only", nargs="+", choices=names, default=names)
    arguments = parser.parse_args()

    with ExitStack() as stack:
        port = arguments.server_port or stack.enter_context(balanced_cluster(arguments.meridian, arguments.port))
        results = [check(Application(name), port, arguments.port + 7) for name in arguments.only]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
