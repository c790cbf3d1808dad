"""An MCP server whose behaviour a story changes while it runs."""

import random
import socket
import struct
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from mocks.limiters import Headers, Limiter
from mocks.oauth import Login
from mocks.web import Handler, Json

MODERN_REVISION = "2026-07-28"
STREAM_SECONDS = 15
# A busy machine must not delay a session's first list past the change, so the delay starts with that
# list. A client that only waits gets the change this much later.
LIST_GRACE_SECONDS = 1.5


def tool(name: str = "search", description: str = "Searches.", **properties: Json) -> Json:
    return {"name": name, "description": description, "inputSchema": {"type": "object", "properties": properties}}


@dataclass
class Session:
    delay: float
    changes_at: float


@dataclass
class Timing:
    """How long the server took over one connection, from its start to its latest response."""

    client: str
    start: float  # `time.monotonic()`
    seconds: float = 0
    # Only whole probes call a tool.
    calls: int = 0


@dataclass
class Server:
    """Speaks either revision 2026-07-28, or with `is_legacy` 2025-11-25 with sessions."""

    is_legacy: bool = False
    # Makes a modern server also speak 2025-11-25, without sessions and with these tools.
    legacy_tools: list[Json] | None = None
    # Servers and their weights. Each request reaches one at random, which supplies the latency and the result.
    pools: Sequence[tuple["Server", float]] = ()
    version: str = "1.0"
    tools: list[Json] = field(default_factory=lambda: [tool()])
    # Replaces `tools` early in each session of a legacy server.
    later_tools: list[Json] | None = None
    # The seconds until that happens. Sessions take these in turn.
    delays: Sequence[float] = (0.3,)
    result: str = "Three notes match."
    limiter: Limiter | None = None
    # Makes the server answer every request with 401.
    login: Login | None = None

    # An HTTP status that replaces the response to a share of the requests.
    error: int | None = None
    error_share: float = 1
    # Selects the clients that get that status. Without it, all do.
    gets_error: Callable[[str], bool] | None = None
    # An HTTP status that replaces the response to `initialize`, which only legacy clients send.
    legacy_error: int | None = None
    tool_fails: bool = False
    tool_error: str = "The database is unavailable."
    # Decides by the client's address whether to reset its connection.
    resets: Callable[[str], bool] | None = None
    # Called with the client's address before each POST is answered.
    on_request: Callable[[str], None] | None = None
    # Returns the seconds to wait, for the client's address and a step: `tls`, a called tool's name or another method.
    latency: Callable[[str, str], float] | None = None

    # The connections that have ended, if the server has a `latency`.
    timings: list[Timing] = field(default_factory=list)
    first_failure: float | None = None  # `time.monotonic()`
    sessions: dict[str, Session] = field(default_factory=dict)
    session_count: int = 0

    def repair(self) -> None:
        self.error = None
        self.legacy_error = None
        self.tool_fails = False
        self.resets = None

    def record_failure(self) -> None:
        self.first_failure = self.first_failure or time.monotonic()

    def choose_pool(self) -> "Server":
        if not self.pools:
            return self
        servers, weights = zip(*self.pools, strict=True)
        chosen: Server = random.choices(servers, weights)[0]
        return chosen

    def open_session(self) -> str:
        delay = self.delays[self.session_count % len(self.delays)]
        self.session_count += 1

        session_id = uuid.uuid4().hex
        self.sessions[session_id] = Session(delay, time.monotonic() + delay + LIST_GRACE_SECONDS)
        return session_id

    def answer(self, method: str, session_id: str, revision: str) -> Json | None:
        """Returns a method's result, or `None` if the server does not have the method."""
        info = {"name": "mock", "version": self.version}
        is_legacy = self.is_legacy or (self.legacy_tools is not None and revision != MODERN_REVISION)
        result: Json
        match method, is_legacy:
            case "initialize", True:
                capabilities = {"tools": {"listChanged": self.later_tools is not None}}
                result = {"protocolVersion": "2025-11-25", "capabilities": capabilities, "serverInfo": info}
            case "server/discover", False:
                result = {"supportedVersions": [MODERN_REVISION], "capabilities": {"tools": {}}}
            case "ping", True:
                result = {}
            case "tools/list", True if self.legacy_tools is not None:
                result = {"tools": self.legacy_tools}
            case "tools/list", _:
                result = {"tools": self._list_tools(self.sessions.get(session_id))}
            case "tools/call", _:
                result = self._call_tool()
            case _:
                return None

        if is_legacy:
            return result
        meta = {"io.modelcontextprotocol/serverInfo": info}
        return result | {"resultType": "complete", "ttlMs": 0, "cacheScope": "private", "_meta": meta}

    def _list_tools(self, session: Session | None) -> list[Json]:
        if self.later_tools is None:
            return self.tools

        now = time.monotonic()
        if session is None or now >= session.changes_at:
            return self.later_tools
        session.changes_at = min(session.changes_at, now + session.delay)
        return self.tools

    def _call_tool(self) -> Json:
        if self.tool_fails:
            self.record_failure()
            return {"content": [{"type": "text", "text": self.tool_error}], "isError": True}
        return {"content": [{"type": "text", "text": self.result}]}


class McpHandler(Handler):
    """Serves the Streamable HTTP transport of `servers`, whose keys are their URLs."""

    def __init__(self, servers: Mapping[str, Server], *args: Any) -> None:
        self.servers = servers
        super().__init__(*args)

    @property
    def target(self) -> Server | None:
        return self.servers.get(f"https://{self.headers['Host']}{self.path}")

    @property
    def session_id(self) -> str:
        return self.headers.get("Mcp-Session-Id", "")

    def handle(self) -> None:
        for server in self.servers.values():
            if server.resets and server.resets(self.client_address[0]):
                server.record_failure()
                self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                # The listener would otherwise end the connection in an orderly way first.
                socket.close(self.connection.detach())
                return

        self.timing = Timing(self.client_address[0], time.monotonic())
        timed = [server for server in self.servers.values() if server.latency]
        try:
            # The handshake begins with the first read.
            for server in timed:
                self._delay(server, "tls")
            super().handle()
        finally:
            for server in timed:
                server.timings.append(self.timing)

    def do_POST(self) -> None:
        if self._serve_login():
            return None
        request = self.read_json()
        server = self.target
        if not server:
            return self.reply(404)
        if server.on_request:
            server.on_request(self.client_address[0])

        pool = server.choose_pool()
        is_call = request.get("method") == "tools/call"
        self._delay(pool, request["params"]["name"] if is_call else request.get("method", ""))
        self.timing.calls += is_call

        headers: Headers = {}
        if server.limiter:
            is_allowed, headers = server.limiter.take()
            if not is_allowed:
                return self.reply(429, "Too many requests", headers)
        is_selected = not server.gets_error or server.gets_error(self.client_address[0])
        if (status := server.error) and is_selected and random.random() < server.error_share:
            server.record_failure()
            return self.reply(status, "no healthy upstream", headers)
        if server.legacy_error and request.get("method") == "initialize":
            server.record_failure()
            return self.reply(server.legacy_error, "the handler crashed", headers)
        if "id" not in request:
            return self.reply(202, "", headers)

        envelope = {"jsonrpc": "2.0", "id": request["id"]}
        result = pool.answer(request["method"], self.session_id, self.headers.get("MCP-Protocol-Version", ""))
        if result is None:
            return self.reply(400, envelope | {"error": {"code": -32601, "message": "Method not found"}}, headers)
        if request["method"] == "initialize" and server.is_legacy:
            headers["Mcp-Session-Id"] = server.open_session()
        return self.reply(200, envelope | {"result": result}, headers)

    def do_GET(self) -> None:
        if self._serve_login():
            return None
        server = self.target
        if not server:
            return self.reply(404)
        if server.later_tools is None or self.session_id not in server.sessions:
            return self.reply(405)

        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Connection", "close")
        self.end_headers()
        self._send(": open")
        return self._announce_change(server)

    def do_DELETE(self) -> None:
        if server := self.target:
            server.sessions.pop(self.session_id, None)
        self.reply(200)

    def _serve_login(self) -> bool:
        """Answers the request if its host has a server with a login."""
        origin = f"https://{self.headers['Host']}"
        for url, server in self.servers.items():
            if server.login and url.startswith(f"{origin}/"):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if server is self.target:
                    self.reply(401, "", server.login.challenge(origin))
                else:
                    self.reply(*server.login.answer(self.command, origin, self.path, url))
                return True
        return False

    def _delay(self, server: Server, step: str) -> None:
        if server.latency:
            time.sleep(server.latency(self.timing.client, step))
            self.timing.seconds = time.monotonic() - self.timing.start

    def _announce_change(self, server: Server) -> None:
        is_announced = False
        end = time.monotonic() + STREAM_SECONDS
        while (session := server.sessions.get(self.session_id)) and time.monotonic() < end:
            if not is_announced and time.monotonic() >= session.changes_at:
                self._send('event: message\ndata: {"jsonrpc":"2.0","method":"notifications/tools/list_changed"}')
                is_announced = True
            time.sleep(0.5 if is_announced else 0.05)

    def _send(self, event: str) -> None:
        self.wfile.write(f"{event}\n\n".encode())
        self.wfile.flush()
