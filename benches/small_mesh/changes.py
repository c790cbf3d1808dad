#!/usr/bin/env python3
"""Prints what waiting readers of the feed of changes cost, and whether they delay anything else.

    benches/small_mesh/changes.py FOLDER-OF-BINARIES
"""

import asyncio
import datetime
import json
import statistics
import sys
import time
from dataclasses import dataclass, field

from mesh import Mesh, Pager, Process, cpu_seconds

CHANGES = 15


@dataclass
class Readers:
    """Clients that each follow the feed over their own connection."""

    mesh: Mesh
    # The seconds from each change's `at` to its arrival, for every reader.
    delays: list[float] = field(default_factory=list)
    tasks: list[asyncio.Task[None]] = field(default_factory=list)

    async def grow_to(self, count: int) -> None:
        cursor = self.mesh.call("GET", "changes")["next_cursor"]
        while len(self.tasks) < count:
            self.tasks.append(asyncio.create_task(self.follow(cursor)))
        await asyncio.sleep(3)

    async def follow(self, cursor: str) -> None:
        host, port = self.mesh.http.split(":")
        responses, requests = await asyncio.open_connection(host, port)
        headers = f"host: {host}\r\nauthorization: Bearer {self.mesh.key()}\r\n\r\n"
        while True:
            requests.write(f"GET /api/v1/changes?after={cursor}&wait=55s HTTP/1.1\r\n{headers}".encode())
            head = await responses.readuntil(b"\r\n\r\n")
            length = int(head.split(b"content-length: ")[1].split()[0])
            page = json.loads(await responses.readexactly(length))

            cursor = page["next_cursor"]
            times = [change["at"] for change in page["changes"] if change["verdict"] == "maintenance"]
            self.delays.extend(time.time() - datetime.datetime.fromisoformat(at).timestamp() for at in times)


def status_seconds(mesh: Mesh) -> float:
    began = time.monotonic()
    mesh.call("GET", "monitors/m0/status")
    return time.monotonic() - began


def add_monitor(mesh: Mesh, name: str) -> None:
    mesh.call("PUT", f"monitors/{name}", {"url": f"https://{name}.invalid/mcp"})


async def measure(mesh: Mesh, coordinator: Process, pager: Pager, readers: Readers) -> None:
    count = len(readers.tasks)
    names = [f"changing-{number}" for number in range(CHANGES)]
    for name in names:
        await asyncio.to_thread(add_monitor, mesh, name)

    readers.delays.clear()
    before = cpu_seconds(coordinator)
    for name in names:
        await asyncio.to_thread(mesh.call, "PUT", f"monitors/{name}/maintenance", {"for": "1h"})
        # Maintenance takes effect within a second, so each change has its own response.
        await asyncio.sleep(2)
    cpu_ms = (cpu_seconds(coordinator) - before) * 1000 / CHANGES
    assert len(readers.delays) == count * CHANGES, f"{len(readers.delays)} changes arrived"
    delay_ms = max(readers.delays, default=0) * 1000
    for name in names:
        await asyncio.to_thread(mesh.call, "DELETE", f"monitors/{name}")

    status = statistics.median([await asyncio.to_thread(status_seconds, mesh) for _ in range(200)])
    page = statistics.median([await asyncio.to_thread(pager.page_seconds) for _ in range(9)])
    print(
        f"{count} readers: a change takes {cpu_ms:.1f} ms of CPU time and reaches all within {delay_ms:.0f} ms; "
        f"a status takes {status * 1000:.2f} ms, and a page {page * 1000:.1f} ms",
        flush=True,
    )


async def main() -> None:
    with Mesh(sys.argv[1]) as mesh:
        coordinator = mesh.coordinator("--key-requests-per-minute=1000000")
        add_monitor(mesh, "m0")
        pager, readers = Pager(mesh), Readers(mesh)

        for count in 0, 250, 500, 1000:
            await readers.grow_to(count)
            await measure(mesh, coordinator, pager, readers)
        for task in readers.tasks:
            task.cancel()


if __name__ == "__main__":
    asyncio.run(main())
