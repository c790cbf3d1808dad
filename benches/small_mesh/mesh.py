"""Real processes on loopback, for the benchmarks in this directory."""

import json
import os
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

Process = subprocess.Popen[bytes]
ALLOW = "--allow=127.0.0.0/8"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def wait_for(is_reached: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while time.monotonic() < deadline:
        with suppress(OSError):
            if is_reached():
                return
        time.sleep(0.1)
    raise TimeoutError


def cpu_seconds(process: Process) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Mesh(ExitStack):
    """Owns a temporary directory and the processes that use it."""

    def __init__(self, binaries: str) -> None:
        super().__init__()
        self.binaries = Path(binaries).resolve()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.http = free_address()
        self.grpc = free_address()

    def start(self, program: str, *options: str) -> Process:
        command = [str(self.binaries / program), *options]
        process = subprocess.Popen(command, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def coordinator(self, *options: str) -> Process:
        listeners = f"--http-listen={self.http}", f"--grpc-listen={self.grpc}"
        process = self.start("parallax-coordinator", ALLOW, "--data-dir=data", *listeners, *options)
        wait_for(lambda: self.call("GET", "statuses"))
        return process

    def agent(self, name: str) -> Process:
        token = self.call("POST", "tokens", {"agent": name, "region": name, "provider": name})["token"]
        (self.folder / f"{name}.token").write_text(token)
        return self.start("parallax-agent", ALLOW, f"--state-dir={name}", f"--token-file={name}.token", "--canaries=")

    def server(self) -> tuple[Process, str]:
        """Starts an MCP server, and returns it with its URL."""
        address = free_address()
        return self.start("parallax-testbed", "serve", "dual", "--listen", address), f"http://{address}/mcp"

    def key(self) -> str:
        return (self.folder / "data/admin.key").read_text().strip()

    def call(self, method: str, path: str, body: object = None) -> Any:
        headers = {"authorization": f"Bearer {self.key()}", "content-type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.http}/api/v1/{path}", data, headers, method=method)
        with urllib.request.urlopen(request) as response:
            return json.loads(response.read() or "null")


class Pager:
    """A webhook channel of a mesh that has the monitor `m0`."""

    def __init__(self, mesh: Mesh) -> None:
        self.mesh = mesh
        self.paged = paged = threading.Event()

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                if b'"incident.opened"' in self.rfile.read(int(self.headers["content-length"])):
                    paged.set()
                self.send_response_only(204)
                self.end_headers()

        server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        mesh.call("PUT", "channels/pager", {"type": "webhook", "url": f"http://127.0.0.1:{server.server_port}"})

    def page_seconds(self) -> float:
        """Returns the time from opening a critical incident to its arrival at the webhook."""
        time.sleep(1.5)
        self.paged.clear()
        began = time.monotonic()
        self.mesh.call("POST", "incidents", {"title": "Benchmark", "monitors": ["m0"]})
        assert self.paged.wait(60)
        return time.monotonic() - began
