#!/usr/bin/env python3
"""Prints an agent's peak memory while it monitors a server whose responses are costly to parse.

    benches/memory/agent.py FOLDER-OF-BINARIES [CASE...]

Each case gets its own server, coordinator and agent on loopback. Exits with 1 above the limit.
"""

import json
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from responses import CASES, Case, serve

LIMIT_MIB = 128
TIMEOUT_SECONDS = 180


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextmanager
def running(*command: str | Path) -> Iterator[int]:
    """Runs a daemon, and yields its process ID."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.kill()


def wait_for(goal: str, is_reached: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        try:
            if is_reached():
                return
        except OSError:
            pass
        time.sleep(0.2)
    sys.exit(f"timed out while waiting for {goal}")


def peak_mib(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) // 1024


def measure(binaries: Path, case: Case, stack: ExitStack) -> int:
    """Returns the agent's peak memory once it has reported on the widgets."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    url = stack.enter_context(serve(case))
    http = free_address()

    def call(method: str, path: str, body: object = None) -> Any:
        key = (folder / "data/admin.key").read_text().strip()
        headers = {"authorization": f"Bearer {key}", "content-type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{http}/api/v1/{path}", data, headers, method=method)
        with urllib.request.urlopen(request) as response:
            return json.load(response)

    allow = "--allow=127.0.0.0/8"
    options = [f"--grpc-listen={free_address()}", f"--http-listen={http}", f"--data-dir={folder}/data"]
    stack.enter_context(running(binaries / "parallax-coordinator", allow, *options))
    wait_for("the coordinator", lambda: call("GET", "monitors"))

    token = call("POST", "tokens", {"agent": "a", "region": "eu", "provider": "alpha"})["token"]
    (folder / "token").write_text(token)
    options = [f"--state-dir={folder}/agent", f"--token-file={folder}/token", "--canaries="]
    agent = stack.enter_context(running(binaries / "parallax-agent", allow, *options))

    calls = [{"name": f"tool{number}"} for number in range(case.called_tools)]
    call("PUT", "monitors/app", {"url": url, "interval": "10s", "widgets": True, "calls": calls})
    wait_for("the widget check", lambda: "ui://" in json.dumps(call("GET", "monitors/app/status")))
    return peak_mib(agent)


def main() -> int:
    binaries = Path(sys.argv[1])
    highest = 0
    for name in sys.argv[2:] or CASES:
        with ExitStack() as stack:
            peak = measure(binaries, CASES[name], stack)
        print(f"{name:20} {peak:4} MiB", flush=True)
        highest = max(highest, peak)
    return int(highest >= LIMIT_MIB)


if __name__ == "__main__":
    sys.exit(main())
