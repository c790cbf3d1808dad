"""The declaration of a story."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from agents import Agent
from mesh import Setup
from mocks.mcp import Server
from mocks.web import Json
from result import Variation

if TYPE_CHECKING:
    from scene import Scene

# A story yields one sentence for each departure from its right result.
Faults = Iterator[str]
Play = Callable[["Scene"], Faults]


@dataclass(frozen=True)
class Story:
    # A DNS label, which also names the story's domain, monitors and channel.
    name: str
    # What happens, and the right result.
    description: str
    play: Play
    # Without agents, the story has no monitors.
    agents: Sequence[Agent] = ()
    # Each server has its own host name and monitor. All have the same addresses.
    servers: Sequence[str] = ("mcp",)
    new_server: Callable[[], Server] = Server
    # Settings of each monitor. The default interval is 30 s.
    monitor: Json = field(default_factory=dict)
    # The servers are paths of one host, and share the first one's limiter.
    is_gateway: bool = False
    ipv4_addresses: int = 1
    ipv6_addresses: int = 0
    # The first two bytes of the IPv4 addresses.
    ipv4_prefix: str = "10.50"
    # Adds a PagerDuty channel to the webhook.
    has_pagerduty: bool = False
    # Without it, the story's channels get the default route. Such stories have their own wave.
    has_route: bool = True
    # The stories of a wave have the same coordinators.
    setup: Setup = Setup.RUNNING
    # The second by which the story has ended, if that is later than `scene.END`.
    end: int = 0
    # The share of a wave that the story needs, as a multiple of an ordinary story's.
    load: int = 1
    variation: Variation = field(default_factory=Variation)
