"""The addresses, DNS records and MCP servers of one story."""

from collections.abc import Callable, Iterable
from functools import partial

from mocks.mcp import McpHandler
from mocks.web import Listener, certificate
from network import add_address
from resolver import Resolver
from story import Story


class Host:
    def __init__(self, story: Story, number: int, resolver: Resolver) -> None:
        # Parallax groups the outages of one domain or address, so stories share neither.
        self.domain = f"{story.name}.test"
        self.ipv4 = [f"{story.ipv4_prefix}.{number}.{2 + index}" for index in range(story.ipv4_addresses)]
        self.ipv6 = [f"fd60:50:{number}::{2 + index}" for index in range(story.ipv6_addresses)]
        self.addresses = self.ipv4 + self.ipv6
        self._resolver = resolver
        self._listeners: dict[str, Listener] = {}

        self.servers = {name: story.new_server() for name in story.servers}
        if story.is_gateway:
            self.urls = {name: f"https://gateway.{self.domain}/{name}" for name in story.servers}
            for server in self.servers.values():
                server.limiter = self.servers[story.servers[0]].limiter
        else:
            self.urls = {name: f"https://{name}.{self.domain}/mcp" for name in story.servers}
        self._tls = certificate(sorted({url.split("/")[2] for url in self.urls.values()}))

        for address in self.addresses:
            add_address(address)
        self.set_records(lambda: self.addresses)
        self.open_ports()

    def set_records(self, addresses: Callable[[], list[str]]) -> None:
        self._resolver.domains[self.domain] = addresses

    def open_ports(self) -> None:
        handler = partial(McpHandler, {self.urls[name]: server for name, server in self.servers.items()})
        for address in self.addresses:
            self._listeners[address] = Listener(address, handler, self._tls)

    def close_ports(self, addresses: Iterable[str]) -> None:
        for address in addresses:
            self._listeners.pop(address).close()
