"""What a paging service receives."""

from agents import ALDER, THREE
from scene import Scene
from story import Faults, Story


def resets_connections(scene: Scene) -> Faults:
    scene.at(0)
    scene.server.resets = lambda client: scene.network.agent_at(client) == ALDER
    # A page does not wait for traces, but they have finished before a warning is sent.
    warning = scene.require("warning", scene.warnings, 300)[0]
    scene.require("trace", lambda: scene.mesh.api(f"incidents/{warning.incident['id']}").get("trace"))

    def has_trace() -> bool:
        payloads = (event.get("payload", {}) for event in scene.pagerduty_events())
        return any("Trace" in payload.get("custom_details", {}) for payload in payloads)

    scene.require("event at PagerDuty", scene.pagerduty_events)
    if not scene.wait(has_trace, 10):
        yield "no event has `Trace`"


STORIES = [
    Story(
        "pagerduty-trace",
        "A server resets the connections of one of three agents. PagerDuty's `custom_details` have `Trace`.",
        resets_connections,
        THREE,
        has_pagerduty=True,
    ),
]
