"""A firewall that asks for a browser, which no MCP client can pass."""

import threading
from collections.abc import Sequence

from agents import ALDER, TWO, Agent
from mocks.limiters import Headers, Limiter
from scene import END, Scene
from steps import expect_pages
from story import Faults, Story


class AttackMode(Limiter):
    """Vercel's challenge, for the requests of some agents."""

    def __init__(self, scene: Scene, agents: Sequence[Agent]) -> None:
        super().__init__(lambda _: {}, limit=0)
        self._scene = scene
        self._agents = agents
        # Each connection has its own thread.
        self._request = threading.local()

    def start(self) -> None:
        self._scene.mark_fault()
        self._scene.server.on_request = self._note_client
        self._scene.server.limiter = self

    def take(self) -> tuple[bool, Headers]:
        if getattr(self._request, "agent", None) in self._agents:
            return False, {"X-Vercel-Mitigated": "challenge"}
        return True, {}

    def _note_client(self, address: str) -> None:
        self._request.agent = self._scene.network.agent_at(address)


def challenges_everybody(scene: Scene) -> Faults:
    scene.at(60)
    AttackMode(scene, TWO).start()
    scene.wait(scene.pages, 180)
    yield from expect_pages(scene, 1)


def challenges_one(scene: Scene) -> Faults:
    scene.at(60)
    AttackMode(scene, [ALDER]).start()
    scene.at(END)
    yield from expect_pages(scene, 0)
    if not scene.warnings():
        yield "no warning"


STORIES = [
    Story("challenge-all", "A server that has worked challenges both agents. That pages.", challenges_everybody, TWO),
    Story("challenge-one", "A server challenges one of two agents. That only warns.", challenges_one, TWO),
]
