"""What a paging service receives."""

from agents import OTHER_TWO
from scene import Scene
from story import Faults, Story


def resets_connections(scene: Scene) -> Faults:
    scene.at(100)
    scene.server.resets = lambda _client: True
    scene.require("page", scene.pages)

    def has_trace() -> bool:
        payloads = (event.get("payload", {}) for event in scene.pagerduty_events())
        return any("Trace" in payload.get("custom_details", {}) for payload in payloads)

    scene.require("event at PagerDuty", scene.pagerduty_events)
    if not scene.wait(has_trace, 120):
        yield "no event has `Trace`"


STORIES = [
    Story(
        "pagerduty-trace",
        "A server resets every connection. PagerDuty's `custom_details` have `Trace`.",
        resets_connections,
        OTHER_TWO,
        has_pagerduty=True,
    ),
]
