"""A tool call takes longer than any other step may, with the default timeouts."""

from agents import OTHER_TWO, TWO
from mocks.web import Json
from scene import Scene
from steps import expect_no_downtime, expect_pages, expect_status
from story import Faults, Story

CALLING: Json = {"calls": [{"name": "search"}], "interval": "60s"}
START = 10
# The TypeScript SDK waits for 60 s.
SLOW = 13
HUNG = 600
PAGED_WITHIN = 130


def slow_down(scene: Scene, seconds: float) -> list[float]:
    """Makes the tool take `seconds`. Returns a list that receives the start of each such call."""
    starts: list[float] = []

    def latency(_client: str, step: str) -> float:
        if step != "search":
            return 0
        starts.append(scene.now())
        return seconds

    scene.at(START)
    scene.server.latency = latency
    return starts


def is_slow(scene: Scene) -> Faults:
    slow_down(scene, SLOW)
    yield from expect_status(scene.probe("--call", "search"), 0)
    scene.at(START + 200)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)


def hangs(scene: Scene) -> Faults:
    starts = slow_down(scene, HUNG)
    scene.require("a hung call", lambda: starts)
    scene.mark_fault()
    if not scene.wait(scene.pages, PAGED_WITHIN):
        yield f"no page within {PAGED_WITHIN} s of the first hung call"
    yield from expect_pages(scene, 1)


STORIES = [
    Story(
        "slow-call",
        "A tool takes 13 s, and every client gets its result. That does not page, and `probe` exits with 0.",
        is_slow,
        TWO,
        monitor=CALLING,
    ),
    Story(
        "hung-call",
        "A tool stops answering. That pages within 130 s of its first hung call.",
        hangs,
        OTHER_TWO,
        monitor=CALLING,
    ),
]
