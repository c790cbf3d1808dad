"""The end of an outage."""

import time
from functools import partial

from agents import OTHER_TWO, TWO
from scene import Scene
from steps import expect_status, outage, recover
from story import Faults, Story

FAST = {"interval": "10s"}


def resolves(scene: Scene) -> Faults:
    outage(scene, 20)
    scene.at(80)
    up_at = recover(scene)

    resolution = scene.require("resolution", scene.resolutions, 200)[0]
    if (waited := resolution.at - up_at) > 80:
        yield f"resolved {waited:.0f} s after the recovery"


def fails_again(scene: Scene, *, start: float, healthy_seconds: float, is_acknowledged: bool) -> Faults:
    page = outage(scene, start)
    if is_acknowledged:
        yield from expect_status(scene.cli("incident", "ack", str(page.incident["id"])), 0)

    scene.at(start + 60)
    scene.at(recover(scene) + healthy_seconds)
    scene.fail()
    if not scene.wait(lambda: len(scene.pages()) > 1, 70):
        yield "the second outage has not paged after 70 s"


def relapses(scene: Scene) -> Faults:
    outage(scene, 100)
    scene.at(160)
    scene.at(recover(scene) + 55)

    scene.fail()
    scene.require("second outage", lambda: scene.all_are("outage"))
    time.sleep(20)
    yield from map(str, scene.resolutions())


STORIES = [
    Story(
        "resolves",
        "With an interval of 10 s, the first success after a minute of successes resolves an outage.",
        resolves,
        TWO,
        monitor=FAST,
    ),
    Story(
        "again-acked",
        "An acknowledged outage ends, and the server fails again after 80 s of successes. It pages again.",
        partial(fails_again, start=10, healthy_seconds=80, is_acknowledged=True),
        TWO,
        monitor=FAST,
    ),
    Story(
        "again-unacked",
        "An outage that nobody acknowledged ends, and the server fails again after 80 s. It pages again.",
        partial(fails_again, start=120, healthy_seconds=80, is_acknowledged=False),
        OTHER_TWO,
        monitor=FAST,
    ),
    Story(
        "again-later",
        "The same with an interval of 30 s, and 95 s of successes. It pages again.",
        partial(fails_again, start=190, healthy_seconds=95, is_acknowledged=False),
        TWO,
    ),
    Story("relapses", "A fault returns after 55 s. It is not resolved in between.", relapses, TWO),
]
