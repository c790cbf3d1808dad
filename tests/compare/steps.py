"""Steps and checks that several stories share."""

from scene import END, Message, Scene
from story import Faults


def outage(scene: Scene, start: float, *servers: str) -> Message:
    """Makes the named servers, or all, answer 502 from `start`. Returns the page."""
    scene.at(start)
    scene.fail(*servers)
    return scene.require("page", scene.pages)[0]


def recover(scene: Scene) -> float:
    """Repairs the servers. Returns when the last monitor became `up`."""
    scene.repair()
    scene.require("recovery", lambda: scene.all_are("up"))
    return scene.transitions()[-1].at


def expect_pages(scene: Scene, expected: int) -> Faults:
    if (count := len(scene.pages())) != expected:
        yield f"{count} pages instead of {expected}"


def expect_status(status: int, expected: int) -> Faults:
    if status != expected:
        yield f"exit status {status} instead of {expected}"


def expect_no_downtime(scene: Scene) -> Faults:
    if seconds := scene.downtime():
        yield f"the report has {seconds} s of downtime"


def expect_silence(scene: Scene) -> Faults:
    """Waits until the end. A healthy server must cause no message and no downtime."""
    scene.at(END)
    yield from map(str, scene.messages()[:1])
    yield from expect_no_downtime(scene)

    if not any(transition.verdict == "up" for transition in scene.transitions()):
        yield "the server was never up"
