#!/usr/bin/env python3
"""Prints what a coordinator and two agents write to disk with five healthy monitors.

    benches/small_mesh/idle_writes.py FOLDER-OF-BINARIES [MINUTES]

TMPDIR must be on a disk, because the kernel counts no writes to tmpfs.
"""

import sys
import time
from pathlib import Path

from mesh import Mesh, Process

WARM_UP_SECONDS = 90


def written_bytes(process: Process) -> int:
    counters = dict(line.split(": ") for line in Path(f"/proc/{process.pid}/io").read_text().splitlines())
    return int(counters["write_bytes"])


def main() -> None:
    minutes = int(sys.argv[2]) if sys.argv[2:] else 10
    with Mesh(sys.argv[1]) as mesh:
        processes = {"coordinator": mesh.coordinator(), "agent eu": mesh.agent("eu"), "agent us": mesh.agent("us")}
        for number in range(5):
            mesh.call("PUT", f"monitors/m{number}", {"url": mesh.server()[1], "interval": "60s"})
        time.sleep(WARM_UP_SECONDS)

        before = {name: written_bytes(process) for name, process in processes.items()}
        time.sleep(60 * minutes)
        for name, process in processes.items():
            print(f"{name:12} {(written_bytes(process) - before[name]) / minutes * 1440 / 1e6:4.0f} MB a day")

        assert all(status["verdict"] == "up" for status in mesh.call("GET", "statuses")["statuses"])


if __name__ == "__main__":
    main()
