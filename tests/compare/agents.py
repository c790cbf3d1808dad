"""The agents that stories can use. Each has its own region and provider, so all are independent."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Agent:
    name: str
    round_trip_ms: float = 30
    has_ipv6: bool = False

    @property
    def region(self) -> str:
        return f"{self.name}land"

    @property
    def provider(self) -> str:
        return f"{self.name}host"


# Stories share these agents, and must not disturb them. A story that does so declares its own.
ALDER = Agent("alder", 20)
BIRCH = Agent("birch", 40)
CEDAR = Agent("cedar")
DOGWOOD = Agent("dogwood", 60, has_ipv6=True)

TWO = (ALDER, BIRCH)
OTHER_TWO = (CEDAR, DOGWOOD)
THREE = (ALDER, CEDAR, DOGWOOD)
