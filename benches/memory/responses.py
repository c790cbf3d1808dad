"""An MCP server whose responses are within the probe's size limits, but costly to parse."""

import gzip
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

SIZE = 3_900_000
# About 190 kB of text, which is about 20 MB as a tree.
TREE = [{"": 0}] * 27_000


@dataclass
class Case:
    html: str = "<p>Hello</p>"
    # Each tool has its own widget, and its own page of the list.
    tools: int = 1
    called_tools: int = 0
    tool_fields: dict[str, Any] = field(default_factory=dict)
    csp: dict[str, Any] = field(default_factory=dict)
    # These precede each widget in a compressed event stream.
    messages: list[dict[str, Any]] = field(default_factory=list)


CASES = {
    "ordinary": Case("<p>Hello</p>" * (SIZE // 12)),
    "apostrophes": Case("<a b=x" + "'" * SIZE + ">"),
    "four-widgets": Case("<a b=x" + "'" * SIZE + ">", tools=4),
    "distinct-attributes": Case("<script " + " ".join(f"{number:x}" for number in range(SIZE // 6)) + ">"),
    "repeated-attributes": Case("<script " + "a " * (SIZE // 2) + ">"),
    "control-characters": Case("\x7f" * SIZE),
    "nested-comments": Case("<!--" * (SIZE // 4)),
    "long-url": Case("<script src='//" + "<" * SIZE + "'>"),
    "policies": Case(tools=16, csp={"resourceDomains": TREE}),
    "notifications": Case(messages=[{"method": "notifications/message", "params": {"data": TREE}}] * 20),
    "request-ids": Case(messages=[{"method": "ping", "id": TREE}] * 20),
    "output-schemas": Case(
        tools=8, called_tools=8, tool_fields={"outputSchema": {"type": "object", "examples": TREE}}
    ),
}


def result_of(case: Case, method: str, params: dict[str, Any]) -> dict[str, Any]:
    if method == "initialize":
        server = {"name": "app", "version": "1"}
        return {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}, "resources": {}}, "serverInfo": server}

    if method == "tools/list":
        number = int(params.get("cursor", 0))
        meta = {"ui": {"resourceUri": f"ui://{number}"}}
        tool = {"name": f"tool{number}", "inputSchema": {"type": "object"}, "_meta": meta, **case.tool_fields}
        following = {"nextCursor": str(number + 1)} if number + 1 < case.tools else {}
        return {"tools": [tool], **following}

    if method == "resources/read":
        content = {"uri": params["uri"], "mimeType": "text/html;profile=mcp-app", "text": case.html}
        return {"contents": [{**content, "_meta": {"ui": {"csp": case.csp}}}]}

    return {"content": [], "structuredContent": {}} if method == "tools/call" else {}


def event(message: dict[str, Any]) -> bytes:
    text = json.dumps({"jsonrpc": "2.0", **message}, separators=(",", ":"), ensure_ascii=False)
    return f"data: {text}\n\n".encode()


@contextmanager
def serve(case: Case) -> Iterator[str]:
    """Serves a case on loopback, and yields its URL."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def respond(self, status: int, body: bytes = b"") -> None:
            self.send_response(status)
            if body:
                self.send_header("content-type", "text/event-stream")
                self.send_header("content-encoding", "gzip")
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self) -> None:
            self.respond(405)

        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            method = request.get("method")
            if method == "server/discover":
                return self.respond(400)
            if method is None or "id" not in request:
                return self.respond(202)

            response = {"id": request["id"], "result": result_of(case, method, request.get("params", {}))}
            messages = case.messages if method == "resources/read" else []
            self.respond(200, gzip.compress(b"".join(map(event, [*messages, response]))))

        def handle(self) -> None:
            # The agent is killed at the end of a case.
            with suppress(ConnectionError):
                super().handle()

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/mcp"
        finally:
            server.shutdown()
