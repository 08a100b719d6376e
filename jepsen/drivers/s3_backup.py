"""Backs a demo cluster up to a real S3 server, SeaweedFS, and restores it. Both run on loopback."""

import argparse
import hashlib
import http.client
import http.server
import json
import subprocess
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

import psycopg
from servers import eventually, running

Connection = psycopg.Connection[tuple[Any, ...]]

# Every secret contains this, so that one search finds any leak.
MARKER = "hush"
KEY_ID = f"{MARKER}id"
SECRET = f"{MARKER}+secret/key"
PASSPHRASE = f"encryption_passphrase = '{MARKER} phrase'"
FINGERPRINT = "SELECT count(*), md5(string_agg(id || v, ',' ORDER BY id)) FROM t"


class Seaweed:
    """A server on eight consecutive ports. Its filer gives direct access to the objects."""

    def __init__(self, first_port: int) -> None:
        self.ports = {name: first_port + 2 * at for at, name in enumerate(["master", "volume", "filer", "s3"])}

    def command(self, binary: str, directory: Path) -> list[str]:
        identity = {"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
        config = directory / "s3.json"
        config.write_text(json.dumps({"identities": [identity]}))

        flags = ["-ip=127.0.0.1", f"-dir={directory}", "-s3", f"-s3.config={config}", "-s3.port.iceberg=0"]
        flags += ["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=30"]
        flags += [f"-{name}.localSocket={directory}/{name}.sock" for name in ["filer", "s3"]]
        for name, port in self.ports.items():
            flags += [f"-{name}.port={port}", f"-{name}.port.grpc={port + 1}"]
        return [binary, "server", *flags]

    def url(self, path: str, secret: str = SECRET, **parameters: str) -> str:
        endpoint = f"http://127.0.0.1:{self.ports['s3']}"
        query = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": secret, "AWS_ENDPOINT": endpoint}
        return f"'s3://{path}?{urllib.parse.urlencode(query | parameters)}'"

    def request(self, method: str, path: str, data: bytes | None = None) -> bytes:
        url = f"http://127.0.0.1:{self.ports['filer']}{path}"
        request = urllib.request.Request(url, data, {"Accept": "application/json"}, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            return bytes(response.read())

    def signed(self, method: str, path: str, header: str = "Accept: */*", body: str = "") -> str:
        """Returns the headers and the body of the answer to an S3 request."""
        command = ["curl", "-sSi", "--fail-with-body", "--noproxy", "*", "-X", method, "-H", header]
        command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY_ID}:{SECRET}"]
        command += ["-H", f"x-amz-content-sha256: {hashlib.sha256(body.encode()).hexdigest()}"]
        command += ["-H", "Content-Type: application/xml", "--data-binary", body] if body else []
        url = f"http://127.0.0.1:{self.ports['s3']}/{path}"
        return subprocess.check_output([*command, url], timeout=30).decode(errors="replace")


class Gateway(http.server.BaseHTTPRequestHandler):
    """Forwards requests with their signatures. It has no batch deletion, and throttles on demand."""

    target_port = 0
    throttled = threading.Event()

    def log_message(self, *_: object) -> None:
        pass

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "POST":
            status, answer = 501, b""
        elif self.throttled.is_set() and "/data/" in self.path:
            status, answer = 503, b"<Error><Code>SlowDown</Code><Message>Not so fast</Message></Error>"
        else:
            target = http.client.HTTPConnection("127.0.0.1", self.target_port, timeout=30)
            target.request(self.command, self.path, body, dict(self.headers))
            response = target.getresponse()
            status, answer = response.status, response.read()

        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        self.send_header("ETag", '"1"')
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_POST = do_DELETE = forward


def refused(db: Connection, sql: str, sqlstate: str, words: str) -> None:
    try:
        db.execute(sql)
    except psycopg.Error as error:
        assert error.sqlstate == sqlstate and words in str(error), f"{sql}: {error.sqlstate} {error}"
        assert MARKER not in str(error), error
        print(f"refused: {error.diag.message_primary}")
    else:
        raise AssertionError(f"not refused: {sql}")


def check_round_trip(db: Connection, url: str, options: str) -> None:
    db.execute(f"BACKUP TABLE t INTO {url} {options}")
    db.execute("UPDATE t SET v = md5(v) WHERE id % 100 = 0; DELETE FROM t WHERE id % 100 = 1")
    db.execute(f"BACKUP TABLE t INTO LATEST IN {url} {options}")
    expected = db.execute(FINGERPRINT).fetchall()

    db.execute(f"SHOW BACKUP FROM LATEST IN {url} {options + ',' if options else 'WITH'} check_files")
    db.execute("DROP TABLE t")
    db.execute(f"RESTORE TABLE t FROM LATEST IN {url} {options}")
    assert db.execute(FINGERPRINT).fetchall() == expected


def check_schedule(db: Connection, url: str) -> None:
    timing = "RECURRING '*/2 * * * * *' FULL BACKUP ALWAYS WITH SCHEDULE OPTIONS retention = '1 second'"
    (row,) = db.execute(f"CREATE SCHEDULE often FOR BACKUP TABLE t INTO {url} {timing}, on_previous_running = 'skip'")
    assert MARKER not in str([row, *db.execute("SHOW SCHEDULES")])

    seen: set[tuple[Any, ...]] = set()
    deadline = time.monotonic() + 120
    while seen <= (listed := set(db.execute(f"SHOW BACKUPS IN {url}"))):
        assert time.monotonic() < deadline, f"retention deleted none of {listed}"
        seen = listed
        time.sleep(0.2)
    db.execute(f"DROP SCHEDULE {row[0]}")
    db.execute(f"SHOW BACKUP FROM LATEST IN {url} WITH check_files")


def check_bucket_options(db: Connection, s3: Seaweed) -> None:
    rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    lock = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    s3.signed("PUT", "locked", "x-amz-bucket-object-lock-enabled: true")
    s3.signed("PUT", "locked?object-lock=", body=lock)

    for path, parameters, header in [
        ("locked/all", {"AWS_USE_PATH_STYLE": "true"}, "x-amz-object-lock-mode: compliance"),
        ("backups/encrypted", {"AWS_SERVER_ENC_MODE": "AES256"}, "x-amz-server-side-encryption: aes256"),
    ]:
        url = s3.url(path, **parameters)
        check_round_trip(db, url, "")
        [(subdirectory,)] = db.execute(f"SHOW BACKUPS IN {url}").fetchall()
        assert header in s3.signed("GET", f"{path}{subdirectory}/MANIFEST").lower(), header


def check_outage(db: Connection, url: str) -> None:
    for statement in [
        f"BACKUP TABLE t INTO {url} WITH detached",
        f"RESTORE TABLE t FROM LATEST IN {url} WITH new_table_name = 'late', detached",
    ]:
        Gateway.throttled.set()
        [(job,)] = db.execute(statement).fetchall()
        deadline = time.monotonic() + 120
        while "Not so fast" not in (shown := str(db.execute(f"SHOW JOB {job}").fetchall())):
            assert time.monotonic() < deadline, shown
            time.sleep(0.2)

        Gateway.throttled.clear()
        (finished,) = db.execute(f"SHOW JOB WHEN COMPLETE {job}")
        assert "succeeded" in finished, finished
    assert db.execute("TABLE t EXCEPT TABLE late").fetchall() == []


def check_gateway(db: Connection, s3: Seaweed) -> None:
    Gateway.target_port = s3.ports["s3"]
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
    threading.Thread(target=server.serve_forever, daemon=True).start()

    endpoint = f"http://127.0.0.1:{server.server_port}"
    check_outage(db, s3.url("backups/throttled", AWS_ENDPOINT=endpoint))
    check_schedule(db, s3.url("backups/one%20by%20one", AWS_ENDPOINT=endpoint))


def check_refusals(db: Connection, s3: Seaweed) -> None:
    refused(db, f"BACKUP INTO {s3.url('backups/x', MARKER + 'wrong')}", "42501", "SignatureDoesNotMatch")
    refused(db, f"BACKUP INTO {s3.url('missing/x')}", "58030", "NoSuchBucket")
    refused(db, f"SHOW BACKUP FROM LATEST IN {s3.url('backups/sealed')}", "28P01", "passphrase")

    show = f"SHOW BACKUPS IN {s3.url('backups/plain')}"
    db.execute("CREATE ROLE reader; SET ROLE reader")
    refused(db, show, "42501", "pg_read_server_files")
    db.execute("RESET ROLE; GRANT pg_read_server_files TO reader; SET ROLE reader")
    refused(db, show, "42501", "AWS_ENDPOINT")
    db.execute("RESET ROLE")


def check_damage(db: Connection, s3: Seaweed) -> None:
    url = s3.url("backups/plain")
    [(subdirectory,)] = db.execute(f"SHOW BACKUPS IN {url}").fetchall()
    path = json.loads(s3.request("GET", f"/buckets/backups/plain{subdirectory}/data/"))["Entries"][0]["FullPath"]
    whole = s3.request("GET", path)

    for method, data in [("PUT", whole[:-1] + bytes([whole[-1] ^ 1])), ("PUT", whole[:-1]), ("DELETE", None)]:
        s3.request(method, path, data)
        refused(db, f"SHOW BACKUP FROM LATEST IN {url} WITH check_files", "XX001", Path(path).name)
        refused(db, f"RESTORE TABLE t FROM LATEST IN {url} WITH new_table_name = 'u'", "XX001", Path(path).name)
        assert db.execute("SELECT to_regclass('u')").fetchall() == [(None,)]


def check_secrecy(db: Connection, log: Path) -> None:
    texts = {view: str(db.execute(f"TABLE {view}").fetchall()) for view in ["pg_jobs", "pg_stat_statements"]}
    for place, text in {**texts, "the log": log.read_text()}.items():
        assert "BACKUP TABLE" in text, f"{place} shows no backup"
        assert MARKER not in text, f"{place} shows a secret"


def check(db: Connection, s3: Seaweed, log: Path) -> None:
    eventually(lambda: s3.request("PUT", "/buckets/backups/ready", b"ready"))
    eventually(lambda: db.execute(f"SHOW BACKUPS IN {s3.url('backups/plain')}"))
    db.execute("SET log_statement = 'all'; SET statement_timeout = '3min'")
    db.execute("CREATE EXTENSION pg_stat_statements")
    db.execute("CREATE TABLE t (id int PRIMARY KEY, v text)")
    db.execute("INSERT INTO t SELECT i, md5(i::text) FROM generate_series(1, 10000) i")
    db.execute("ALTER TABLE t SPLIT AT VALUES (3000), (6000)")

    check_round_trip(db, s3.url("backups/plain"), "")
    check_round_trip(db, s3.url("backups/sealed"), f"WITH {PASSPHRASE}")
    check_schedule(db, s3.url("backups/scheduled"))
    check_bucket_options(db, s3)
    check_gateway(db, s3)
    check_refusals(db, s3)
    check_damage(db, s3)
    check_secrecy(db, log)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("meridian", help="the server's binary")
    parser.add_argument("weed", help="SeaweedFS's binary")
    parser.add_argument("--port", type=int, default=27100, help="the first of 14 free ports")
    arguments = parser.parse_args()

    port = arguments.port
    s3 = Seaweed(port + 6)
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        log = directory / "meridian.log"
        flags = [f"--data={name}/demo", f"--sql-port={port}", f"--http-port={port + 3}", "--log=info"]
        with (
            running(s3.command(arguments.weed, directory), directory / "weed.log"),
            running([arguments.meridian, "demo", *flags], log),
            eventually(lambda: psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True)) as db,
        ):
            check(db, s3, log)
    print("S3 backups: ok")


if __name__ == "__main__":
    main()
