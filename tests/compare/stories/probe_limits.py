"""A tool that has worked begins to need what the probe cannot do."""

from functools import partial

from agents import OTHER_TWO, TWO
from mocks.mcp import Server
from mocks.web import Json
from scene import Scene
from steps import expect_no_downtime, expect_pages, expect_status
from story import Faults, Story

CALLING: Json = {"calls": [{"name": "search"}]}
LEGACY = partial(Server, is_legacy=True, tool_error="Client does not support form elicitation.")


def asks_for_input(scene: Scene) -> Faults:
    scene.at(10)
    scene.server.tool_fails = True
    yield from expect_status(scene.probe("--call", "search"), 4)

    scene.at(240)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)
    titles = [warning.incident["title"] for warning in scene.warnings()]
    if len(titles) != 1 or "asks for input" not in titles[0]:
        yield f"the warnings are {titles}"


def asks_and_fails(scene: Scene) -> Faults:
    scene.at(10)
    scene.server.tool_fails = True
    scene.at(180)
    yield from expect_pages(scene, 0)

    scene.fail()
    if not scene.wait(scene.pages, 120):
        yield "no page"


STORIES = [
    Story(
        "tool-asks",
        "A legacy tool begins to ask for a confirmation. That warns once, and `probe` exits with 4.",
        asks_for_input,
        TWO,
        new_server=LEGACY,
        monitor=CALLING,
    ),
    Story(
        "tool-asks-outage",
        "The whole server then fails. Only that pages.",
        asks_and_fails,
        OTHER_TWO,
        new_server=LEGACY,
        monitor=CALLING,
    ),
]
