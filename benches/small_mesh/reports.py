#!/usr/bin/env python3
"""Prints the CPU time of uptime reports, and the time to a page while they run.

    benches/small_mesh/reports.py FOLDER-OF-BINARIES

The folder must also have scale-bench, which generates the history.
"""

import datetime
import secrets
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor

from mesh import Mesh, Pager, Process, cpu_seconds

OPTIONS = "--secrets-key-file=secrets.key", "--key-requests-per-minute=100000"
LAST_MONTH = datetime.datetime.now(datetime.UTC).replace(day=1) - datetime.timedelta(days=1)
READERS = 4


def start(mesh: Mesh, monitors: int) -> Process:
    key = mesh.folder / "secrets.key"
    key.touch(0o600)
    key.write_text(secrets.token_hex(32))

    coordinator = mesh.coordinator(*OPTIONS)
    for number in range(monitors):
        mesh.call("PUT", f"monitors/m{number}", {"url": f"https://m{number}.invalid/mcp"})
    coordinator.terminate()
    coordinator.wait()

    assert mesh.start("scale-bench", "history", ".", "2", "--for-reports").wait() == 0
    return mesh.coordinator(*OPTIONS)


def report(mesh: Mesh) -> None:
    path = f"report?month={LAST_MONTH:%Y-%m}"
    page = mesh.call("GET", path)
    assert page["monitors"][0]["outages"] and page["monitors"][0]["regions"]
    while "next_cursor" in page:
        page = mesh.call("GET", f"{path}&cursor={page['next_cursor']}")


def report_cpu_seconds(mesh: Mesh, coordinator: Process) -> float:
    before = cpu_seconds(coordinator)
    report(mesh)
    return cpu_seconds(coordinator) - before


def compare_pages(mesh: Mesh) -> None:
    pager = Pager(mesh)
    idle = statistics.median(pager.page_seconds() for _ in range(5))

    with ThreadPoolExecutor(READERS) as pool:
        reports = [pool.submit(report, mesh) for _ in range(1000)]
        busy = statistics.median(pager.page_seconds() for _ in range(5))
        assert not reports[-1].done()
        pool.shutdown(cancel_futures=True)
    print(f"a page takes {idle:.3f} s, and {busy:.3f} s during {READERS} reports")


def main() -> None:
    for monitors in 100, 1000:
        with Mesh(sys.argv[1]) as mesh:
            coordinator = start(mesh, monitors)
            seconds = statistics.median(report_cpu_seconds(mesh, coordinator) for _ in range(3))
            print(f"{monitors} monitors: {seconds:.2f} s of CPU time", flush=True)
            if monitors == 1000:
                compare_pages(mesh)


if __name__ == "__main__":
    main()
