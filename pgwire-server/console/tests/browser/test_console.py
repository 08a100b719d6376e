"""Uses the console in headless Chromium, against real nodes. Run by `.ci/full console`."""

import http.client
import json
import random
import re
import ssl
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
from playwright.sync_api import Locator, expect
from support import BINARY, REPOSITORY, TIMEOUT_SECONDS, Node, chromium, new_page

MARKUP = "<u>x</u>&amp;"
PAGES = [
    "Overview",
    "Metrics",
    "Bottlenecks",
    "Tables",
    "Ranges",
    "Statements",
    "Traces",
    "Sessions",
    "Jobs",
    "Replication",
    "Events",
    "Problems",
]


class ConsoleTest(unittest.TestCase):
    """Every test also fails on a script error, a policy violation or a request to another origin."""

    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.pool = self.enterContext(ThreadPoolExecutor())
        self.page = new_page(self.enterContext(chromium()))
        self.messages: list[str] = []
        self.hosts: set[str] = set()
        self.page.on("pageerror", lambda error: self.messages.append(error.stack))
        self.page.on("console", lambda message: self.messages.append(message.text))
        self.page.on("request", lambda request: self.hosts.add(request.url.split("/")[2]))

    def tearDown(self) -> None:
        # Chromium logs each refused API call, and gives hints about forms.
        self.assertEqual([text for text in self.messages if not text.startswith(("Failed to load", "[DOM]"))], [])
        self.assertEqual(len(self.hosts), 1)

    def start(self, *arguments: str) -> Node:
        node = Node(self.home, *arguments)
        self.addCleanup(node.kill)
        return node

    def connect(self, node: Node, **options: str) -> psycopg.Connection:
        connection = node.connect(**options)
        self.addCleanup(connection.close)
        return connection

    def visit(self, title: str) -> None:
        self.page.get_by_role("navigation").get_by_role("link", name=title).click()
        expect(self.page).to_have_title(f"{title} · Meridian")

    def panel(self, title: str) -> Locator:
        return self.page.get_by_role("region", name=title, exact=True)

    def confirm(self, within: Locator, label: str) -> None:
        within.get_by_role("button", name=label).click()
        self.page.get_by_role("dialog").get_by_role("button", name=label).click()

    def shows(self, text: str) -> None:
        expect(self.page.locator("body")).to_contain_text(text)

    def shows_markup_as_text(self, where: Locator) -> None:
        expect(where).to_contain_text(MARKUP)
        self.assertEqual(self.page.locator("u").count(), 0)

    def log_in(self, user: str, password: str) -> None:
        self.page.get_by_label("User").fill(user)
        self.page.get_by_label("Password").fill(password)
        self.page.get_by_role("button", name="Log in").click()

    def test_pages_show_names_as_text(self) -> None:
        node = self.start("start-single-node", "--insecure", f"--locality=region={MARKUP}")
        sql = self.connect(node, application_name=MARKUP)
        sql.execute(f'CREATE TABLE "{MARKUP}" (id int PRIMARY KEY, note text)')
        sql.execute(f'ALTER TABLE "{MARKUP}" SPLIT AT VALUES (1)')
        sql.execute(f'INSERT INTO "{MARKUP}" VALUES (1, %s), (2, %s)', [MARKUP, MARKUP])
        self.page.goto(f"http://{node.http}/")
        self.shows_markup_as_text(self.panel("Cluster map"))

        with self.assertRaises(psycopg.errors.UniqueViolation):
            sql.execute(f'CREATE UNIQUE INDEX CONCURRENTLY ON "{MARKUP}" (note)')
        self.visit("Metrics")
        self.shows_markup_as_text(self.panel("Throughput"))
        expect(self.panel("Errors")).to_contain_text("23505")
        expect(self.panel("Throughput").locator("path.line").first).to_be_attached()

        for _ in range(1000):
            sql.execute(f'SELECT note FROM "{MARKUP}" WHERE id = 1')
        self.visit("Ranges")
        self.shows_markup_as_text(self.panel("Hot ranges").locator("code").first)

        self.visit("Statements")
        self.page.get_by_label("Filter statements").fill("SELECT note")
        self.page.get_by_role("row").filter(has_text="1,000").get_by_label("Details").click()
        self.shows_markup_as_text(self.page.locator(".plan"))

        panels = {"Sessions": "Open sessions", "Jobs": "Jobs", "Problems": "Current problems", "Tables": "Busiest tables"}
        for title, panel in panels.items():
            self.visit(title)
            self.shows_markup_as_text(self.panel(panel))
        self.page.get_by_role("link", name=MARKUP).click()
        self.shows_markup_as_text(self.panel("Indexes"))

        sql.execute(f'CREATE INDEX "{MARKUP}2" ON "{MARKUP}" (note)')
        self.visit("Events")
        self.shows_markup_as_text(self.panel("Event log"))

        self.page.set_viewport_size({"width": 390, "height": 800})
        for title in PAGES:
            self.visit(title)
            expect(self.page.get_by_text("Loading…")).to_have_count(0)
            expect(self.page.locator(".notice.bad")).to_have_count(0)
            expect(self.page.locator("html")).to_have_js_property("scrollWidth", 390)

    def test_lock_waits_can_be_ended(self) -> None:
        node = self.start("start-single-node", "--insecure")
        holder, waiter = self.connect(node), self.connect(node)
        holder.execute("CREATE TABLE t (id text PRIMARY KEY)")
        holder.execute("INSERT INTO t VALUES (%s)", [MARKUP])
        holder.execute("BEGIN; SELECT * FROM t FOR UPDATE")
        self.page.goto(f"http://{node.http}/#/sessions")

        waiting = self.pool.submit(waiter.execute, "DELETE FROM t")
        self.shows_markup_as_text(self.panel("Lock waits"))
        blocked = self.panel("Open sessions").get_by_role("row").filter(has_text="DELETE FROM t")
        expect(blocked).to_contain_text("waiting for a lock")
        expect(self.panel("Open sessions").get_by_role("button", name="Statement age")).to_be_visible()
        self.confirm(self.panel("Lock waits"), "Cancel query")
        self.assertIsInstance(waiting.exception(TIMEOUT_SECONDS), psycopg.errors.QueryCanceled)

        waiting = self.pool.submit(waiter.execute, "DELETE FROM t")
        self.confirm(self.panel("Lock waits"), "End session")
        self.assertEqual(waiting.result(TIMEOUT_SECONDS).rowcount, 1)

    def test_planted_bottlenecks_are_shown(self) -> None:
        first = self.start("start-single-node", "--insecure")
        holder, waiter, reader, standby = (self.connect(first) for _ in range(4))
        second = self.start("start", "--insecure", "--fault-hooks", f"--join={first.rpc}")
        self.connect(second)
        self.connect(self.start("start", "--insecure", f"--join={first.rpc}"))
        holder.execute("CREATE TABLE accounts AS SELECT generate_series(1, 1000) AS id, 0 AS balance")
        holder.execute("ALTER TABLE accounts ADD PRIMARY KEY (id)")
        self.assertEqual(status(second, None, "/faults/disk?sync_delay_us=80000", {"": ""}), 200)

        is_done = threading.Event()
        self.addCleanup(is_done.set)

        def read() -> None:
            while not is_done.wait(0.005):
                reader.execute("SELECT balance FROM accounts WHERE id = %s", [random.choice([77, random.randint(2, 1000)])])

        self.pool.submit(read)
        holder.execute("SELECT pg_advisory_lock(7)")
        standing_by = self.pool.submit(standby.execute, "SELECT pg_advisory_lock(7)")
        holder.execute("BEGIN; SELECT FROM accounts WHERE id = 1 FOR UPDATE")
        waiting = self.pool.submit(waiter.execute, "UPDATE accounts SET balance = 1 WHERE id = 1")

        self.page.goto(f"http://{first.http}/#/bottlenecks")
        expect(self.panel("Nodes").get_by_role("row").filter(has_text="Node 2")).to_contain_text("slow disk")
        expect(self.panel("Hot keys")).to_contain_text("/Table/accounts/accounts_pkey/77")
        expect(self.panel("Lock waits")).to_contain_text("idle in transaction")
        expect(self.panel("Conflicting transactions")).to_contain_text("only after it ends")

        for title, panel in {"Overview": "Problems", "Problems": "Current problems"}.items():
            self.visit(title)
            expect(self.panel(panel)).to_contain_text(re.compile(r"Disk syncs are slow.*Node 2: \d+ ms per sync"))
            expect(self.panel(panel)).to_contain_text(f"PID {waiter.info.backend_pid} has waited")
            expect(self.panel(panel)).to_contain_text(f"blocked by PID {holder.info.backend_pid} (idle in transaction)")
        self.assertNotIn(f"PID {standby.info.backend_pid}", self.panel("Current problems").inner_text())
        holder.execute("SELECT pg_advisory_unlock(7)")
        standing_by.result(TIMEOUT_SECONDS)

        self.visit("Bottlenecks")
        expect(self.panel("Lock waits").get_by_role("button", name="End session")).to_have_count(1)
        self.confirm(self.panel("Lock waits"), "End session")
        waiting.result(TIMEOUT_SECONDS)
        expect(self.panel("Conflicting transactions")).to_contain_text("UPDATE accounts SET balance = $1")

        self.panel("Hot keys").get_by_role("link", name="accounts").first.click()
        expect(self.panel("Indexes")).to_contain_text("accounts_pkey")
        expect(self.panel("Conflicting transactions")).to_contain_text("UPDATE accounts")
        self.visit("Ranges")
        expect(self.panel("Hot ranges").get_by_role("link", name="accounts").first).to_be_visible()

        self.visit("Overview")
        expect(self.panel("Problems")).not_to_contain_text("blocked by")
        expect(self.panel("Throughput")).to_contain_text("All nodes")
        expect(self.panel("Cluster map")).to_contain_text("Round trip between these nodes")
        self.panel("Cluster map").get_by_role("link", name="Node 2").click()
        expect(self.page.locator(".heading")).to_contain_text("slow disk")
        expect(self.panel("Problems")).to_contain_text("Disk syncs are slow")
        expect(self.panel("Disk sync").locator("path.line").first).to_be_attached()
        second.kill()
        expect(self.panel("Event log")).to_contain_text("live → no heartbeat")

    def test_commit_wait_is_attributed_to_the_clock(self) -> None:
        node = self.start("start-single-node", "--insecure", "--clock-error=250ms")
        sql = self.connect(node)
        sql.execute("CREATE TABLE t (id int)")
        sql.execute("SET statement_trace.enabled = on")
        is_done = threading.Event()
        self.addCleanup(is_done.set)

        def write() -> None:
            while not is_done.wait(0.1):
                sql.execute("INSERT INTO t VALUES (1)")

        self.pool.submit(write)
        self.page.goto(f"http://{node.http}/#/bottlenecks")
        row = self.panel("Nodes").get_by_role("row").filter(has_text="Node 1")
        expect(row).to_contain_text(re.compile(r"high clock error.*250 ms[1-5]\d\d ms"))
        expect(self.panel("Nodes")).to_contain_text("about twice the clock error")

        row.get_by_role("link").click()
        expect(self.page.locator(".heading")).to_contain_text("high clock error")
        expect(self.panel("Problems")).to_contain_text("commits wait up to 500 ms")

        is_done.set()
        self.visit("Traces")
        self.panel("Recent traces").get_by_role("link", name="INSERT").first.click()
        waterfall = self.panel("Waterfall")
        expect(waterfall).to_contain_text("A read waits too")

        # Each operation in the manual has an explanation, and each row shows its own.
        spans = (REPOSITORY / "docs/operations/tracing.md").read_text().partition("## Spans")[2]
        documented = re.findall(r"`(.+?)`", "".join(re.findall(r"^\|(.+?)\|", spans, re.MULTILINE)))
        explained = self.page.evaluate("import('./console/model/operations.js').then((module) => module.OPERATIONS)")
        self.assertEqual(set(explained), {"statement", *documented})
        for name in waterfall.locator("tbody td:first-child > :last-child").all():
            self.assertEqual(name.get_attribute("title"), explained[name.inner_text()])

    def test_a_trace_shows_a_lock_wait(self) -> None:
        node = self.start("start-single-node", "--insecure")
        holder, waiter = self.connect(node), self.connect(node)
        holder.execute(f'CREATE TABLE "{MARKUP}" (id int PRIMARY KEY, balance int)')
        holder.execute(f'INSERT INTO "{MARKUP}" VALUES (1, 0)')
        self.page.goto(f"http://{node.http}/#/traces")
        expect(self.panel("Recent traces")).to_contain_text("SET statement_trace.enabled = on")

        waiter.execute("SET statement_trace.enabled = on")
        holder.execute(f'BEGIN; SELECT FROM "{MARKUP}" WHERE id = 1 FOR UPDATE')
        waiting = self.pool.submit(waiter.execute, f'UPDATE "{MARKUP}" SET balance = 1 WHERE id = 1')
        self.visit("Sessions")
        expect(self.panel("Lock waits")).to_contain_text("UPDATE")
        # The wait must outlast the statement's own work, even in a debug build.
        holder.execute("SELECT pg_sleep(2); COMMIT")
        waiting.result(TIMEOUT_SECONDS)
        waiter.execute("SELECT 1")

        self.visit("Traces")
        expect(self.panel("Recent traces")).to_contain_text("SELECT")
        self.panel("Recent traces").get_by_role("button", name="Duration").click()
        slowest = self.panel("Recent traces").get_by_role("link").first
        self.shows_markup_as_text(slowest)
        slowest.click()

        self.shows_markup_as_text(self.panel("Statement"))
        waterfall = self.panel("Waterfall")
        expect(waterfall).to_contain_text("the largest share went to lock wait")
        rows = waterfall.locator("tbody tr")
        waits = rows.filter(has=self.page.get_by_text("lock wait", exact=True))
        wait_width = sum(bar.bounding_box()["width"] for bar in waits.locator("path.total").all())
        self.assertGreater(wait_width, rows.first.locator("path.total").bounding_box()["width"] / 2)

        self.page.get_by_role("button", name="At least 1% of the time").click()
        expect(waterfall).to_contain_text("Not shown")
        expect(waits.first).to_be_visible()

        self.page.goto(f"http://{node.http}/#/traces/{'f' * 32}")
        expect(waterfall.locator(".notice.bad")).to_be_visible()

    def test_jobs_can_be_controlled(self) -> None:
        node = self.start("start-single-node", "--insecure")
        sql = self.connect(node)
        sql.execute("CREATE TABLE t AS SELECT generate_series(1, 1000) AS id")
        sql.execute("CREATE FUNCTION slow(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT pg_sleep(1); SELECT n'")
        building = self.pool.submit(sql.execute, "CREATE INDEX CONCURRENTLY ON t (slow(id))")

        self.page.goto(f"http://{node.http}/#/jobs")
        for label in ["Pause job", "Resume job", "Cancel job"]:
            self.confirm(self.panel("Jobs"), label)
        self.assertIsInstance(building.exception(TIMEOUT_SECONDS), psycopg.errors.QueryCanceled)

    def test_backups_are_listed(self) -> None:
        node = self.start("start-single-node", "--insecure")
        self.connect(node).execute(
            f"""CREATE SCHEDULE "{MARKUP}" FOR BACKUP INTO 'nodelocal://1/daily' WITH encryption_passphrase = 'sesame'
            RECURRING '@daily' WITH SCHEDULE OPTIONS retention = '30 days'"""
        )

        self.page.goto(f"http://{node.http}/#/jobs")
        self.shows_markup_as_text(self.panel("Backup schedules"))
        self.panel("Backup schedules").get_by_label("Details").click()
        expect(self.panel("Backup schedules").locator(".facts")).to_contain_text("30 d")
        self.page.get_by_role("button", name="Backups").click()
        expect(self.panel("Jobs")).to_contain_text("succeeded")
        self.shows("The newest backup is")
        expect(self.panel("Proven backups")).to_contain_text("never proven")
        self.assertNotIn("sesame", self.page.content())

        self.visit("Problems")
        expect(self.panel("Current problems")).not_to_contain_text("under-replicated")

    def test_changefeeds_are_listed(self) -> None:
        node = self.start("start-single-node", "--insecure")
        sql = self.connect(node)
        sql.execute("CREATE ROLE ann LOGIN")
        sql.execute(f'CREATE TABLE "{MARKUP}" (id int PRIMARY KEY)')
        # The node's own HTTP port refuses the requests.
        sink = f"webhook-http://{node.http}/missing"
        sql.execute(f"""CREATE CHANGEFEED FOR "{MARKUP}" INTO '{sink}' WITH webhook_auth_header = 'sesame'""")
        sql.execute(f'INSERT INTO "{MARKUP}" VALUES (1)')

        self.page.goto(f"http://{node.http}/#/problems")
        expect(self.panel("Current problems")).to_contain_text("1 changefeed cannot deliver changes")
        self.visit("Replication")
        changefeeds = self.panel("Changefeeds")
        self.shows_markup_as_text(changefeeds)
        changefeeds.get_by_label("Details").click()
        expect(changefeeds.locator(".notice.bad")).to_contain_text("could not post")
        expect(self.panel("Replication slots")).to_contain_text(re.compile(r"changefeed_\d+_1.*\d B"))
        self.assertNotIn("sesame", self.page.content())

        self.confirm(changefeeds, "Cancel job")
        expect(self.panel("Replication slots")).to_contain_text("No replication slots")
        self.page.get_by_role("button", name="Log out").click()
        self.log_in("ann", "")
        expect(changefeeds).to_contain_text("No changefeeds")

    def test_replication_problems_are_listed(self) -> None:
        node = self.start("start-single-node", "--insecure")
        sql = self.connect(node)
        sql.execute("SELECT pg_create_logical_replication_slot('idle', 'pgoutput')")
        sql.execute("PAUSE JOBS SELECT job_id FROM pg_jobs WHERE job_type = 'CHANGE LOG'")
        # The publisher is the node itself, which lacks that database.
        source = f"host=127.0.0.1 port={node.port} user=postgres dbname={MARKUP}"
        sql.execute(f"""CREATE SUBSCRIPTION "{MARKUP}" CONNECTION '{source}' PUBLICATION p WITH (connect = false, slot_name = s)""")
        sql.execute(f'ALTER SUBSCRIPTION "{MARKUP}" ENABLE')

        self.page.goto(f"http://{node.http}/#/problems")
        problems = self.panel("Current problems")
        expect(problems).to_contain_text("1 subscription cannot apply changes")
        expect(problems).to_contain_text(re.compile(r"receive no changes.*job \d+ is paused"))
        self.shows_markup_as_text(problems)

        self.visit("Replication")
        subscriptions = self.panel("Subscriptions")
        subscriptions.get_by_label("Details").click()
        self.shows_markup_as_text(subscriptions.locator(".notice.bad"))

    def test_loads_without_a_quorum(self) -> None:
        for lost_region, headline in [("us", "Region us is unreachable"), ("eu", "Node 1 is down")]:
            # With two nodes, every range needs the first.
            first = self.start("start-single-node", "--insecure", f"--locality=region={lost_region}")
            self.connect(first)
            second = self.start("start", "--insecure", "--locality=region=eu", f"--join={first.rpc}")
            self.connect(second)
            self.page.goto("about:blank")
            self.hosts.clear()
            self.page.goto(f"http://{second.http}/")
            expect(self.panel("Cluster map")).to_contain_text(re.compile(r"\d ms"))
            expect(self.panel("Problems")).not_to_contain_text("no recent report")

            first.kill()
            self.shows("Nodes cannot run statements")
            self.page.get_by_role("button", name="Log out").click()
            self.log_in("postgres", "")
            expect(self.page.locator("h1")).to_have_text(headline)
            expect(self.page.locator(".node.is-down")).to_contain_text("Node 1")
            expect(self.panel("Throughput").locator("path.line").first).to_be_attached()
            self.shows("What to do")
            self.visit("Sessions")
            expect(self.panel("Open sessions").get_by_role("row").nth(1)).to_contain_text("postgres")
            self.visit("Jobs")
            expect(self.panel("Jobs").locator(".notice.bad")).to_be_visible()

            second.kill()
            self.visit("Overview")
            self.shows("This node does not respond")

    def test_secure_cluster(self) -> None:
        certs = f"--certs-dir={self.home}"
        for command in [["create-ca"], ["create-node", "127.0.0.1"], ["create-client", "postgres"]]:
            subprocess.run([BINARY, "cert", *command, certs, f"--ca-key={self.home}/ca.key"], check=True)
        certificate, key = (f"{self.home}/client.postgres.{suffix}" for suffix in ["crt", "key"])
        node = self.start("start-single-node", certs)
        sql = self.connect(node, sslcert=certificate, sslkey=key)
        sql.execute("CREATE USER ann PASSWORD 'right'")

        self.page.goto(f"http://{node.http}/")
        expect(self.page).to_have_url(f"https://{node.http}/")
        self.log_in("ann", "wrong")
        self.shows("Password authentication failed")
        self.log_in("ann", "right")
        self.shows("privileges of pg_read_all_stats")

        self.visit("Sessions")
        superuser = self.page.get_by_role("row").filter(has_text="<insufficient privilege>")
        self.confirm(superuser, "End session")
        expect(self.page.get_by_role("dialog")).to_contain_text("superuser")
        self.page.get_by_role("button", name="Back").click()

        sql.execute("GRANT pg_monitor TO ann")
        self.visit("Overview")
        expect(self.panel("Cluster map")).to_contain_text("Node 1")
        self.assertIn('via="console"', node.log.read_text())
        sql.execute("ALTER USER ann PASSWORD 'new'")
        expect(self.page.get_by_label("Password")).to_be_visible()

        tls = ssl.create_default_context(cafile=self.home / "ca.crt")
        for path in ["/health", "/health/live", "/metrics"]:
            self.assertEqual([status(node, None, path), status(node, tls, path)], [200, 200])
        credentials = {"user": "postgres", "database": "postgres", "password": ""}
        self.assertEqual(status(node, None, "/api/login", credentials), 403)
        self.assertEqual(status(node, tls, "/api/login", credentials), 401)
        tls.load_cert_chain(certificate, key)
        self.assertEqual(status(node, tls, "/api/login", credentials), 200)
        self.assertEqual(status(node, tls, "/api/login", credentials | {"user": "ann"}), 401)


def status(node: Node, tls: ssl.SSLContext | None, path: str, body: dict[str, str] | None = None) -> int:
    connection = http.client.HTTPSConnection(node.http, context=tls) if tls else http.client.HTTPConnection(node.http)
    try:
        connection.request("POST" if body else "GET", path, body and json.dumps(body), {"Content-Type": "application/json"})
        return connection.getresponse().status
    finally:
        connection.close()


if __name__ == "__main__":
    unittest.main()
