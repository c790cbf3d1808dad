"""HTTP servers and their certificates."""

import json
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from http.server import BaseHTTPRequestHandler
from socketserver import BaseRequestHandler, ThreadingTCPServer
from typing import Any

from network import run

Json = dict[str, Any]

NEW_CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 90"
CA_FILE = "ca.pem"


def create_ca() -> None:
    run(f"{NEW_CERTIFICATE} -subj /CN=ca -keyout ca.key -out {CA_FILE} -addext keyUsage=critical,keyCertSign")


def certificate(hosts: Sequence[str], *, is_trusted: bool = True) -> ssl.SSLContext:
    name = hosts[0]
    issuer = f"-CA {CA_FILE} -CAkey ca.key" if is_trusted else ""
    names = ",".join(f"DNS:{host}" for host in hosts)
    run(
        f"{NEW_CERTIFICATE} -subj /CN={name} -keyout {name}.key -out {name}.pem {issuer} "
        f"-addext basicConstraints=CA:FALSE -addext subjectAltName={names}"
    )

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{name}.pem", f"{name}.key")
    return tls


class Listener(ThreadingTCPServer):
    """Serves HTTPS on port 443, or without `tls` HTTP on port 80."""

    daemon_threads = True
    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, address: str, handler: Callable[..., BaseRequestHandler], tls: ssl.SSLContext | None) -> None:
        self.address_family = socket.AF_INET6 if ":" in address else socket.AF_INET
        super().__init__((address, 443 if tls else 80), handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(2,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        # Stories break connections on purpose.
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)


class Handler(BaseHTTPRequestHandler):
    """Answers every GET with 404, which is enough for a canary."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 60
    wbufsize = -1

    def read_json(self) -> Json:
        length = int(self.headers.get("Content-Length", 0))
        data = self.rfile.read(length)
        if not data or len(data) < length:
            raise ConnectionError("the request was cut short")

        body: Json = json.loads(data)
        return body

    def reply(self, status: int, body: Json | str = "", headers: Mapping[str, str] | None = None) -> None:
        data = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain" if isinstance(body, str) else "application/json")
        self.send_header("Content-Length", str(len(data)))
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self) -> None:
        self.reply(404)

    def log_message(self, format: str, *args: Any) -> None:
        pass
