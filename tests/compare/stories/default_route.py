"""What PagerDuty receives while no route exists."""

from agents import TWO
from mocks.mcp import tool
from scene import Scene
from steps import outage
from story import Faults, Play, Story


def triggers(scene: Scene) -> list[str]:
    """Returns the severity of each trigger about this story's monitor."""
    payloads = (event["payload"] for event in scene.pagerduty_events() if event["event_action"] == "trigger")
    return [payload["severity"] for payload in payloads if payload.get("component") in scene.monitors]


def renames_tool(scene: Scene) -> Faults:
    scene.at(0)
    scene.server.tools = [tool("renamed")]
    scene.require("warning", scene.warnings, 200)

    if scene.wait(lambda: triggers(scene), 15):
        yield "the warning triggered PagerDuty"


def goes_down(scene: Scene) -> Faults:
    outage(scene, 0)

    if not scene.wait(lambda: "critical" in triggers(scene), 15):
        yield "the outage did not trigger PagerDuty"


def story(name: str, description: str, play: Play) -> Story:
    return Story(name, description, play, TWO, has_pagerduty=True, has_route=False)


STORIES = [
    story("default-warning", "A tool is renamed. The webhook gets a warning, and PagerDuty no trigger.", renames_tool),
    story("default-outage", "A server answers 502. The outage triggers PagerDuty.", goes_down),
]
