"""Servers that state a request quota."""

import threading
import time
from collections.abc import Callable, Sequence
from functools import partial

from agents import OTHER_TWO, THREE, TWO, Agent
from mocks.limiters import (
    Limiter,
    envoy,
    express,
    express_draft_8,
    ietf,
    kong,
    laravel,
    tyk,
)
from mocks.mcp import Server
from result import Variation
from scene import Scene
from steps import expect_pages, expect_silence, outage, recover
from story import Faults, Play, Story

# With one agent, a missing confirmation delays the page the most.
LARCH = Agent("larch", 20)
CALLS = [{"name": "search"}]
PAGE_SECONDS = 45
OTHER_CLIENT_INTERVAL = 4
RESTART_SECONDS = 3.5


def wait_for_window(scene: Scene, start: float, second: float = 0) -> float:
    """Waits until `start`, and then until a second of the limiters' minute. Returns the time."""
    scene.at(start)
    time.sleep((second - time.time()) % 60)
    return scene.now()


def tool_fails(scene: Scene, *, start: float) -> Faults:
    limiter = scene.server.limiter
    assert limiter

    # An early reset would hide that confirmations use up the quota.
    wait_for_window(scene, start)
    scene.server.tool_fails = True
    failed_at = scene.require("failed probe", scene.first_failure)

    # Another client shares the quota, until well after the page.
    refusals = 0
    while scene.now() < failed_at + 150:
        is_allowed, _ = limiter.take()
        refusals += not is_allowed
        time.sleep(OTHER_CLIENT_INTERVAL)

    if not (pages := scene.pages()):
        yield "no page"
    elif (waited := pages[0].at - failed_at) > PAGE_SECONDS:
        yield f"paged {waited:.0f} s after the first failed probe"
    if refusals:
        yield f"another client got 429 for {refusals} requests"
    yield from map(str, scene.warnings())


def back_end_fails(scene: Scene, *, start: float, seconds: float) -> Faults:
    """Lets all servers of a gateway fail, and waits for the resolution."""
    outage(scene, start)
    scene.at(start + seconds)
    recover(scene)
    scene.require("resolution", scene.resolutions, 200)

    yield from expect_pages(scene, 1)
    yield from map(str, scene.warnings())


def ample_gateway_fails(scene: Scene) -> Faults:
    yield from back_end_fails(scene, start=60, seconds=140)
    if (waited := scene.pages()[0].at - 60) > PAGE_SECONDS:
        yield f"paged after {waited:.0f} s"

    assert scene.server.limiter
    if refused := scene.server.limiter.refused:
        yield f"{refused} requests got 429"


def busy_gateway_fails(scene: Scene, *, second: float) -> Faults:
    start = wait_for_window(scene, 0, second)
    yield from back_end_fails(scene, start=start, seconds=180)

    # A message may have been on its way during the repair.
    late = [message for message in scene.messages() if message.at > start + 190 and message.change != "resolved"]
    yield from (f"after the repair, {message}" for message in late if "down" in message.incident["title"])


def restart_during_probe(scene: Scene, agent: Agent) -> None:
    has_begun = threading.Event()

    def begin(client: str) -> None:
        if scene.network.agent_at(client) == agent and not has_begun.is_set():
            scene.fail()
            has_begun.set()

    scene.server.on_request = begin
    has_begun.wait(120)
    scene.require(f"probe by {agent.name}", has_begun.is_set, 0)
    time.sleep(RESTART_SECONDS)
    scene.repair()


def restarts_twice(scene: Scene, *, start: float, second: float) -> Faults:
    wait_for_window(scene, start, second)
    for agent in scene.story.agents:
        restart_during_probe(scene, agent)
        time.sleep(5)

    yield from expect_silence(scene)


def limiter_story(
    name: str, limiter: str, new_limiter: Callable[[], Limiter], start: float, agents: Sequence[Agent] = (LARCH,)
) -> Story:
    return Story(
        name,
        f"A tool fails behind {limiter}. It pages within {PAGE_SECONDS} s, and another client gets no 429.",
        partial(tool_fails, start=start),
        agents,
        new_server=lambda: Server(is_legacy=True, limiter=new_limiter()),
        # At a shorter interval, the next scheduled probe can page in time by itself.
        monitor={"era": "legacy", "calls": CALLS, "interval": "60s"},
        variation=Variation(seconds_to_page=20),
    )


def gateway_story(name: str, description: str, play: Play, agents: Sequence[Agent], limit: int) -> Story:
    return Story(
        name,
        description,
        play,
        agents,
        servers=("docs", "shop", "crm"),
        new_server=lambda: Server(limiter=Limiter(ietf, limit)),
        monitor={"era": "modern", "calls": CALLS},
        is_gateway=True,
        variation=Variation(seconds_to_page=25, seconds_to_resolution=45, downtime_seconds=100),
    )


def busy_gateway_story(second: int, agents: Sequence[Agent]) -> Story:
    return gateway_story(
        f"gateway-busy-{second}",
        "Three monitors use 36 of a gateway's 60 requests a minute, and it fails for 3 minutes. It pages once, "
        "and no message calls a server down after the repair.",
        partial(busy_gateway_fails, second=second),
        agents,
        limit=60,
    )


def restart_story(second: int, start: float) -> Story:
    return Story(
        f"scarce-restarts-{second}",
        "Other clients leave 18 requests a minute. Two restarts of 3.5 s hit a probe of each agent. Nothing is sent.",
        partial(restarts_twice, start=start, second=second),
        TWO,
        new_server=lambda: Server(limiter=Limiter(ietf, 60, taken=42)),
        monitor={"era": "modern", "calls": CALLS},
    )


STORIES = [
    limiter_story("tyk-keyless", "Tyk without a key", partial(Limiter, tyk, 0), 5),
    limiter_story("tyk-unlimited", "Tyk with an unlimited key", partial(Limiter, tyk, -1), 40),
    limiter_story("kong", "Kong with 10 requests a second", partial(Limiter, kong, 10, window=1), 75),
    limiter_story("kong-small", "Kong with 8 requests a second", partial(Limiter, kong, 8, window=1), 140),
    limiter_story("kong-two", "Kong, seen by two agents", partial(Limiter, kong, 10, window=1), 20, TWO),
    limiter_story("laravel", "Laravel with 60 requests a minute", partial(Limiter, laravel, 60), 110),
    limiter_story("laravel-two", "Laravel, seen by two agents", partial(Limiter, laravel, 60), 90, OTHER_TWO),
    limiter_story("laravel-three", "Laravel, seen by three agents", partial(Limiter, laravel, 100), 30, THREE),
    limiter_story("express", "express-rate-limit with 100 requests a minute", partial(Limiter, express, 100), 120),
    limiter_story("express-draft", "express-rate-limit with draft 8", partial(Limiter, express_draft_8, 100), 140),
    limiter_story("envoy", "Envoy with 60 requests a minute", partial(Limiter, envoy, 60), 150),
    gateway_story(
        "gateway-ample",
        "Three servers fail behind a gateway with 120 requests a minute. It pages once and promptly, without a 429.",
        ample_gateway_fails,
        OTHER_TWO,
        limit=120,
    ),
    # These results depend on the second of the quota's minute at which the fault begins.
    busy_gateway_story(5, TWO),
    busy_gateway_story(20, OTHER_TWO),
    restart_story(35, start=160),
    restart_story(40, start=0),
    restart_story(45, start=80),
]
