"""The DNS resolver of all agents."""

import contextlib
import socket
import struct
import threading
from collections.abc import Callable
from typing import Literal

from agents import Agent
from network import CANARIES, RESOLVER, Network

A = 1
AAAA = 28
TTL_SECONDS = 5
HEADER_BYTES = 12
# The flags of a response.
NOERROR = 0x8180
SERVFAIL = 0x8182
NXDOMAIN = 0x8183

# Maps a host name and a record type to a failure or to other addresses. `None` keeps the right answer.
Override = Callable[[str, int], Literal["servfail"] | list[str] | None]


class Resolver:
    def __init__(self, network: Network) -> None:
        # By a domain such as `story.test`, whose names all have the same addresses.
        self.domains: dict[str, Callable[[], list[str]]] = {}
        self.overrides: dict[Agent, Override] = {}
        self._network = network

        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((RESOLVER, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(1500)
            # A story may have taken the client's network away.
            with contextlib.suppress(OSError):
                self._socket.sendto(self._respond(query, client[0]), client)

    def _respond(self, query: bytes, client: str) -> bytes:
        end = HEADER_BYTES
        labels = []
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode().lower())
            end += 1 + length
        record_type = int.from_bytes(query[end + 1 : end + 3])
        question = query[HEADER_BYTES : end + 5]

        flags, addresses = self._look_up(".".join(labels), record_type, client)
        records = [record(address) for address in addresses if type_of(address) == record_type]
        return query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + question + b"".join(records)

    def _look_up(self, host: str, record_type: int, client: str) -> tuple[int, list[str]]:
        agent = self._network.agent_at(client)
        override = self.overrides.get(agent) if agent else None
        answer = override(host, record_type) if override else None
        if isinstance(answer, list):
            return NOERROR, answer
        if answer == "servfail":
            return SERVFAIL, []

        if host in CANARIES:
            return NOERROR, [CANARIES[host]]
        if addresses := self.domains.get(".".join(host.split(".")[-2:])):
            return NOERROR, addresses()
        return NXDOMAIN, []


def type_of(address: str) -> int:
    return AAAA if ":" in address else A


def record(address: str) -> bytes:
    data = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    name_of_question = 0xC000 | HEADER_BYTES
    return struct.pack("!HHHIH", name_of_question, type_of(address), 1, TTL_SECONDS, len(data)) + data
