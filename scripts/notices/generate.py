#!/usr/bin/env python3
"""Prints the licence notices of the third-party code and data in a released program.

The texts come from the crates' sources, the Rust toolchain and the host's Debian packages.
musl.txt and zig.txt are copies from the Zig version that zigbuild.sh installs.
"""

import argparse
import html
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

HERE = Path(__file__).resolve().parent
LICENCE_PATH = re.compile(r"(^|/)\.?((un)?licen[cs]e|copying|copyright|notice)", re.IGNORECASE)
# Source files, and directories whose code is not linked.
IGNORED_PATH = re.compile(r"\.rs$|(^|/)(\.github|contrib|examples|programs|tests)/")
# RocksDB and Zstandard also offer the GPL. Parallax uses them under their permissive licences.
UNUSED_LICENCE = re.compile(r"^(rocksdb|zstd)/(.*/)?COPYING(\.A?GPLv\d)?$")
# Bundled code whose notice is only in a source comment.
SOURCE_NOTICES = {"librocksdb-sys": ["rocksdb/util/xxhash.h"]}
RULE = "=" * 80

# The name of a component, and one of its licence texts.
Notice = tuple[str, str]


@dataclass(frozen=True, order=True)
class Crate:
    name: str
    version: str
    licence: str
    authors: str
    repository: str
    directory: Path
    is_third_party: bool


def run(*command: str) -> str:
    return subprocess.check_output(command, cwd=HERE, encoding="utf-8")


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


@cache
def rust_documents() -> Path:
    return Path(run("rustc", "--print", "sysroot").strip(), "share/doc/rust")


def standard_text(licence: str) -> str:
    return read(rust_documents() / "licenses" / f"{licence}.txt")


def mit_text(holders: str) -> str:
    terms = standard_text("MIT")
    return f"MIT License\n\nCopyright (c) {holders}\n\n{terms[terms.index('Permission') :]}"


def linked_crates(name: str, target: str) -> list[Crate]:
    """Returns a package and its dependencies, with every feature that the workspace enables.

    Programs that are compiled together share features, so the package's own would be too few.
    """
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", target))
    packages = {package["id"]: package for package in metadata["packages"]}
    dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    pending = [key for key in metadata["workspace_members"] if packages[key]["name"] == name]
    if not pending:
        sys.exit(f"{name}: the workspace has no such package")
    crates: dict[str, Crate] = {}
    while pending:
        key = pending.pop()
        package = packages[key]
        if key in crates or any("proc-macro" in built["kind"] for built in package["targets"]):
            continue
        crates[key] = Crate(
            name=package["name"],
            version=package["version"],
            licence=package["license"] or "",
            authors=", ".join(package["authors"]),
            repository=package["repository"] or "",
            directory=Path(package["manifest_path"]).parent,
            is_third_party=key not in metadata["workspace_members"],
        )
        for dependency in dependencies[key]:
            if any(use["kind"] is None for use in dependency["dep_kinds"]):
                pending.append(dependency["pkg"])
    return sorted(crates.values())


def licence_files(crate: Crate, pattern: str) -> Iterator[str]:
    for path in sorted(crate.directory.glob(pattern)):
        name = path.relative_to(crate.directory).as_posix()
        if IGNORED_PATH.search(name) or UNUSED_LICENCE.search(name):
            continue
        if LICENCE_PATH.search(name) and path.is_file():
            yield name


def substitute_texts(crate: Crate, crates: list[Crate]) -> Iterator[Notice]:
    """Finds the texts for a crate that was published without a licence file."""
    for sibling in crates:
        if crate.repository and (sibling.repository, sibling.licence) == (crate.repository, crate.licence):
            names = list(licence_files(sibling, "*"))
            for name in names:
                yield f"{name} of {sibling.name}, from the same repository", read(sibling.directory / name)
            if names:
                return
    choices = [] if " AND " in crate.licence else re.split(r" OR |/", crate.licence)
    if "Apache-2.0" in choices:
        yield "standard text", standard_text("Apache-2.0")
    elif "MIT" in choices:
        yield "standard text", mit_text(crate.authors or f"the authors of {crate.name} {crate.repository}")
    else:
        sys.exit(f"{crate.name}: no text was found for the licence '{crate.licence}'; add it in {__file__}")


def crate_notices(crate: Crate, crates: list[Crate]) -> Iterator[Notice]:
    label = f"{crate.name} {crate.version} ({crate.licence})"
    if not any(licence_files(crate, "*")):
        for origin, text in substitute_texts(crate, crates):
            yield f"{label}: {origin}", text
    for name in licence_files(crate, "**/*"):
        yield f"{label}: {name}", read(crate.directory / name)
    for name in SOURCE_NOTICES.get(crate.name, []):
        comments = re.findall(r"/\*.*?\*/", read(crate.directory / name), re.DOTALL)
        yield f"{label}: {name}", next(comment for comment in comments if "Copyright" in comment)


def standard_library_notices() -> Iterator[Notice]:
    label = "Rust standard library"
    introduction, *dependencies = read(rust_documents() / "COPYRIGHT-library.html").split("<h3>")
    lines = html.unescape(re.sub(r"<[^>]*>", "", introduction)).splitlines()
    yield label, "\n".join(line.strip() for line in lines if line.strip())
    for licence in ("Apache-2.0", "Unicode-3.0"):
        yield f"{label}: {licence}", standard_text(licence)
    for dependency in dependencies:
        name = dependency.partition("</h3>")[0].split()[-1]
        for text in re.findall(r"<pre>(.*?)</pre>", dependency, re.DOTALL):
            yield f"{label}: {name}", html.unescape(text)


def system_library_notices(library: str) -> Iterator[Notice]:
    if library == "musl":
        yield "musl", read(HERE / "musl.txt")
        yield "Zig's runtime library", read(HERE / "zig.txt")
    elif library == "glibc":
        yield "GNU C Library", read(Path("/usr/share/doc/libc6/copyright"))
        yield "GNU C Library: LGPL-2.1", read(Path("/usr/share/common-licenses/LGPL-2.1"))
    else:
        # The notices of RocksDB and Snappy are in the crate librocksdb-sys.
        yield "zlib", read(Path("/usr/share/doc/zlib1g-dev/copyright"))
        for licence in ("GPL-3.0-or-later", "GCC-exception-3.1"):
            yield f"libstdc++, Copyright (C) Free Software Foundation, Inc.: {licence}", standard_text(licence)


def notices(package: str, target: str, library: str) -> Iterator[Notice]:
    crates = linked_crates(package, target)
    for crate in crates:
        if crate.is_third_party:
            yield from crate_notices(crate, crates)
        elif crate.name == "parallax-tokens":
            yield "Vocabulary of tiktoken's o200k_base encoding", mit_text("2025 OpenAI, Shantanu Jain")
    yield from standard_library_notices()
    if library != "none":
        yield from system_library_notices(library)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package")
    parser.add_argument("target", help="Rust target triple")
    parser.add_argument("library", choices=["musl", "glibc", "rocksdb", "none"], help="prebuilt static library")
    arguments = parser.parse_args()

    # Texts that differ only in white space are printed once.
    groups: dict[str, list[Notice]] = {}
    for label, text in notices(arguments.package, arguments.target, arguments.library):
        groups.setdefault("".join(text.split()), []).append((label, text))
    lines = [
        f"Third-party notices for {arguments.package} ({arguments.target})\n",
        "This program can include code or data from the components below.",
        "Each text follows the list of components to which it applies.",
    ]
    for group in groups.values():
        labels, texts = zip(*group)
        lines += ["", RULE, *labels, RULE, "", texts[0].rstrip().lstrip("\n")]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    main()
