"""A secure cluster behind HAProxy, started from the deployment files with loopback addresses and temporary paths."""

import json
import os
import re
import shlex
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
import yaml

DEPLOY = Path(__file__).resolve().parent.parent
NODES = range(3)
KUBERNETES_NODE = 2
STOP_SECONDS = 40


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


def kubernetes_container() -> dict[str, Any]:
    objects = yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text())
    stateful_set = next(found for found in objects if found["kind"] == "StatefulSet")
    return stateful_set["spec"]["template"]["spec"]["containers"][0]


def command_lines() -> list[list[str]]:
    """One node's arguments from each of the three files."""
    unit = (DEPLOY / "meridian.service").read_text().replace("\\\n", " ")
    systemd = re.findall(r"^ExecStart=\S+ (.*) \$FLAGS$", unit, re.MULTILINE)[0]
    compose = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]["node2"]["command"]
    return [shlex.split(systemd), shlex.split(compose), kubernetes_container()["args"]]


class Cluster:
    """Uses ten ports from `port` on: the proxy's, then the SQL, RPC and HTTP ports of each node."""

    def __init__(self, binary: str, home: Path, port: int) -> None:
        self.binary = binary
        self.home = home
        self.port = port
        self.certs = home / "certs"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def port_of(self, node: int, kind: str) -> int:
        return self.port + 1 + 3 * node + ["sql", "rpc", "http"].index(kind)

    def address(self, node: int, kind: str) -> str:
        return f"127.0.0.1:{self.port_of(node, kind)}"

    def run(self, *arguments: str) -> None:
        subprocess.run([self.binary, *arguments, f"--certs-dir={self.certs}"], check=True, timeout=120)

    def start(self) -> None:
        for arguments in [["create-ca"], ["create-node", "127.0.0.1"], ["create-client", "postgres"]]:
            self.run("cert", *arguments, f"--ca-key={self.home}/ca.key")
        for node in NODES:
            self.start_node(node)
        wait_until("the processes", lambda: all(self.get(node, "/health/live") for node in NODES))
        self.run("init", "--host", self.address(0, "rpc"))
        self.wait_until_healthy()

        config = (DEPLOY / "haproxy.cfg").read_text()
        addresses = {"bind :5432": f"bind 127.0.0.1:{self.port}"}
        for node in NODES:
            addresses[f"host{node + 1}:7432 port 7480"] = f"{self.address(node, 'sql')} port {self.port_of(node, 'http')}"
        for shipped, local in addresses.items():
            assert shipped in config, f"haproxy.cfg has no {shipped}"
            config = config.replace(shipped, local)
        (self.home / "haproxy.cfg").write_text(config)
        self.spawn("haproxy", ["haproxy", "-db", "-f", str(self.home / "haproxy.cfg")])

    def start_node(self, node: int) -> None:
        data = str(self.home / f"data{node}")
        local = {f"--{kind}-addr": self.address(node, kind) for kind in ["sql", "rpc", "http"]} | {
            "--advertise-addr": self.address(node, "rpc"),
            "--join": ",".join(self.address(other, "rpc") for other in NODES),
            "--certs-dir": str(self.certs),
            "--data": data,
        }
        kept = [argument for argument in command_lines()[node] if argument.split("=")[0] not in local]
        program = kubernetes_container()["command"] if node == KUBERNETES_NODE else [self.binary]
        self.spawn(f"node{node}", [*program, *kept, *(f"{flag}={value}" for flag, value in local.items())])

    def stop_node(self, node: int) -> None:
        process = self.processes[f"node{node}"]
        process.terminate()
        assert process.wait(STOP_SECONDS) == 0

    def spawn(self, name: str, command: list[str]) -> None:
        pod = {"PATH": f"{Path(self.binary).parent}:{os.environ['PATH']}", "REGION": "eu", "ZONE": "eu-1a"}
        with (self.home / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | pod)

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def get(self, node: int, path: str) -> str:
        """The body of a successful response, or an empty string."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://{self.address(node, 'http')}{path}", timeout=5) as response:
                return response.read().decode()
        except OSError:
            return ""

    def wait_until_healthy(self) -> None:
        def is_healthy(node: int) -> bool:
            health = json.loads(self.get(node, "/health") or "{}")
            return health.get("ranges_underreplicated") == 0 and health["replicas"] > 0

        wait_until("full replication", lambda: all(is_healthy(node) for node in NODES))

    def connect(self) -> psycopg.Connection[Any]:
        """Connects through the proxy, and tries again while that fails."""
        deadline = time.monotonic() + 60
        while True:
            try:
                return psycopg.connect(
                    f"host=127.0.0.1 port={self.port} user=postgres sslmode=verify-full gssencmode=disable",
                    sslrootcert=str(self.certs / "ca.crt"),
                    sslcert=str(self.certs / "client.postgres.crt"),
                    sslkey=str(self.certs / "client.postgres.key"),
                )
            except psycopg.OperationalError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)
