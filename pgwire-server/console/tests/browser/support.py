"""Starts Meridian nodes and headless Chromium, all on loopback."""

import os
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
from playwright.sync_api import Browser, Page, Route, expect, sync_playwright

REPOSITORY = Path(__file__).resolve().parents[4]
BINARY = os.environ.get("MERIDIAN_BINARY", str(REPOSITORY / "target/debug/meridian"))
TIMEOUT_SECONDS = 90
CHROMIUM_FLAGS = [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-quic",
    "--disable-gpu",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]

_port_blocks = iter(range(23000, 24000, 10))


def free_ports() -> int:
    """The first of ten consecutive free ports, below the ephemeral range."""
    for first in _port_blocks:
        try:
            for port in range(first, first + 10):
                socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        return first
    raise RuntimeError("no free loopback ports")


@contextmanager
def chromium() -> Iterator[Browser]:
    path = shutil.which("chromium")
    if path is None:
        raise RuntimeError("chromium is not on PATH: run `.ci/tools console`")

    expect.set_options(timeout=1000 * TIMEOUT_SECONDS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path, args=CHROMIUM_FLAGS)
        try:
            yield browser
        finally:
            browser.close()


def new_page(browser: Browser, scale: float = 1) -> Page:
    """With CONSOLE_ASSETS set, scripts and styles come from that directory, so that editing them needs no build."""
    page = browser.new_page(viewport={"width": 1360, "height": 880}, device_scale_factor=scale, ignore_https_errors=True)
    page.set_default_timeout(1000 * TIMEOUT_SECONDS)

    if assets := os.environ.get("CONSOLE_ASSETS"):

        def serve(route: Route) -> None:
            route.fulfill(path=Path(assets, route.request.url.partition("/console/")[2]))

        page.route("**/console/**", serve)
    return page


class Node:
    """A `meridian` process."""

    def __init__(self, home: Path, *arguments: str) -> None:
        self.port = free_ports()
        sql, self.rpc, self.http = (f"127.0.0.1:{self.port + offset}" for offset in range(3))
        self.log = home / f"{self.port}.log"
        flags = [f"--data={home}/{self.port}", f"--sql-addr={sql}", f"--rpc-addr={self.rpc}", f"--http-addr={self.http}"]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([BINARY, *arguments, *flags], stdout=log, stderr=log)

    def connect(self, user: str = "postgres", **options: str) -> psycopg.Connection:
        """Waits until the node accepts SQL."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return psycopg.connect(
                    host="127.0.0.1", port=self.port, user=user, dbname="postgres", autocommit=True, **options
                )
            except psycopg.OperationalError as error:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(self.log.read_text()) from error
                time.sleep(0.1)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
