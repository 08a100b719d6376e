"""Takes docs/images/console.png: the global demo under load, a minute after the loss of a region."""

import sys
import tempfile

import pexpect
from playwright.sync_api import expect
from support import BINARY, REPOSITORY, chromium, free_ports, new_page

LOST_REGION = "eu-west"
# Together they fill the three minutes of the overview's charts.
SECONDS_BEFORE = 130
SECONDS_AFTER = 60


def capture(url: str) -> None:
    with chromium() as browser:
        page = new_page(browser, scale=1.5)
        page.goto(url)
        expect(page.locator("h1")).to_have_text(f"Region {LOST_REGION} is unreachable")
        page.wait_for_timeout(5000)

        charts = page.locator(".chart-row").bounding_box()
        clip = {"x": 0, "y": 0, "width": page.viewport_size["width"], "height": charts["y"] + charts["height"] + 15}
        page.screenshot(path=REPOSITORY / "docs/images/console.png", full_page=True, clip=clip)


def main() -> None:
    ports = [f"--sql-port={free_ports()}", f"--http-port={free_ports()}"]
    with (
        tempfile.TemporaryDirectory() as data,
        pexpect.spawn(BINARY, ["demo", "--global", "--with-load", f"--data={data}", *ports], encoding="utf-8") as demo,
    ):
        demo.logfile_read = sys.stdout
        demo.expect(r"Console: (\S+)\s", timeout=300)
        url = demo.match.group(1)

        demo.expect(pexpect.TIMEOUT, timeout=SECONDS_BEFORE)
        demo.sendline(rf"\demo stop {LOST_REGION}")
        demo.expect(pexpect.TIMEOUT, timeout=SECONDS_AFTER)
        capture(url)


if __name__ == "__main__":
    main()
