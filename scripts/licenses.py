#!/usr/bin/env python3
"""Writes the licenses and notices of everything that the meridian binary is built from into a directory.

    crates.txt   each crate with its license and source, then each distinct text with the crates that it comes from
    rust.html    the notices of Rust's standard library

It covers a build with RocksDB, compiles nothing, and fails if it finds no license text for a crate that needs one.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
NOTICE_NAME = re.compile(r"licen[cs]e|copying|copyright|notice", re.IGNORECASE)
SOURCE_SUFFIXES = {".rs", ".c", ".h", ".py", ".sh", ".toml", ".yml", ".yaml"}
# These licenses do not ask for their text to be passed on.
WITHOUT_CONDITIONS = {"0BSD", "CC0-1.0", "MIT-0", "Unlicense"}
# These crates also hold the GPL: for programs that are not compiled, and as the alternative license of RocksDB.
APPLICABLE_TEXTS = {
    "librocksdb-sys": ["rocksdb/LICENSE.Apache", "rocksdb/LICENSE.leveldb"],
    "lz4-sys": ["LICENSE", "liblz4/lib/LICENSE"],
}
HEADER = """\
Meridian is built from the following crates, unmodified. The source of each, including those under the Mozilla Public
License, is published in Cargo's default registry under the name and version given here.
"""


@dataclass
class Crate:
    label: str
    license: str
    repository: str
    authors: str
    # The contents of its license and notice files, by relative path.
    texts: dict[str, str]


def run(*command: str) -> str:
    return subprocess.check_output(command, cwd=ROOT, encoding="utf-8").strip()


def find_texts(directory: Path) -> list[str]:
    """Searches subdirectories too, because bundled libraries such as jemalloc have licenses of their own."""
    names = []
    for path in sorted(directory.rglob("*")):
        name = str(path.relative_to(directory))
        if NOTICE_NAME.search(name) and path.suffix not in SOURCE_SUFFIXES and path.is_file():
            names.append(name)
    return names


def read_texts(crate_name: str, directory: Path) -> dict[str, str]:
    names = APPLICABLE_TEXTS.get(crate_name) or find_texts(directory)
    return {name: (directory / name).read_text(encoding="utf-8", errors="replace").strip("\n") for name in names}


def dependencies() -> list[Crate]:
    """The binary's third-party crates. `cargo metadata` alone would include those that only tests enable."""
    flags = ("--locked", "--features=pgwire-server/rocksdb")
    tree = run("cargo", "tree", *flags, "--package=pgwire-server", "--edges=normal", "--prefix=none")
    used = {" ".join(line.split()[:2]) for line in tree.splitlines()}

    host = run("rustc", "--print=host-tuple")
    metadata = json.loads(run("cargo", "metadata", *flags, "--format-version=1", f"--filter-platform={host}"))
    packages = {f"{package['name']} v{package['version']}": package for package in metadata["packages"]}

    return [
        Crate(
            label=label,
            license=package["license"] or "",
            repository=package["repository"] or "",
            authors=", ".join(package["authors"]),
            texts=read_texts(package["name"], Path(package["manifest_path"]).parent),
        )
        for label in sorted(used)
        if (package := packages[label])["id"] not in metadata["workspace_members"]
    ]


def substitute_texts(crate: Crate, crates: list[Crate], standard_texts: Path) -> dict[str, str]:
    """For a crate published without a license file: those of a crate from its repository, or the standard text."""
    for other in crates:
        if other.texts and crate.repository and (other.repository, other.license) == (crate.repository, crate.license):
            return {f"{name} of {other.label}": text for name, text in other.texts.items()}

    choices = [] if " AND " in crate.license else sorted(re.split(" OR |/", crate.license))
    for choice in choices:
        if choice in WITHOUT_CONDITIONS:
            return {}

        path = standard_texts / f"{choice}.txt"
        if path.is_file():
            holders = crate.authors or f"the authors of {crate.label}"
            text = path.read_text(encoding="utf-8").replace("<year> <copyright holders>", holders)
            return {f"standard text of {choice}": text}

    sys.exit(f'{crate.label} has no license file, and there is no standard text for "{crate.license}"')


def render(crates: list[Crate], standard_texts: Path) -> str:
    lines = [HEADER]
    origins = defaultdict(list)
    for crate in crates:
        lines.append(f"{crate.label} ({crate.license})")
        lines.extend(f"    {detail}" for detail in (crate.authors, crate.repository) if detail)

        texts = crate.texts or substitute_texts(crate, crates, standard_texts)
        for name, text in texts.items():
            origins[text].append(f"{crate.label}: {name}")

    for text, files in origins.items():
        lines.extend(["", "=" * 80, *files, "-" * 80, text])
    return "\n".join(lines) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=Path)
    directory = parser.parse_args().directory

    rust_documents = Path(run("rustc", "--print=sysroot")) / "share/doc/rust"
    rust_notices = rust_documents / "COPYRIGHT-library.html"
    if not rust_notices.is_file():
        sys.exit(f"{rust_notices} does not exist; package with a toolchain from rustup")

    report = render(dependencies(), rust_documents / "licenses")

    directory.mkdir(parents=True, exist_ok=True)
    (directory / "crates.txt").write_text(report, encoding="utf-8")
    shutil.copyfile(rust_notices, directory / "rust.html")


if __name__ == "__main__":
    main()
