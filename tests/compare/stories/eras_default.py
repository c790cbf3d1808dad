"""A server with both protocol eras, whose legacy era stops working."""

from agents import OTHER_TWO, TWO
from mocks.mcp import Server, tool
from scene import Scene
from steps import expect_no_downtime, expect_pages
from story import Faults, Story

# Every fifth probe checks the legacy era.
FAST = {"interval": "10s"}


def both_eras() -> Server:
    return Server(legacy_tools=[tool()])


def fails(scene: Scene) -> Faults:
    scene.at(10)
    scene.mark_fault()
    scene.server.legacy_error = 500
    pages = scene.wait(scene.pages, 180)
    if not pages:
        yield "no page after 180 s"
        return
    if "TypeScript" not in pages[0].incident["title"]:
        yield f"the title does not name the clients: {pages[0]}"

    scene.wait(scene.downtime, 30)
    report = scene.mesh.api(f"report?monitor={next(iter(scene.monitors))}")["monitors"][0]
    if report["outage_seconds"] or not report["partial_outage_seconds"]:
        yield "the report does not show a partial outage alone"

    scene.repair()
    if not scene.wait(scene.resolutions, 180):
        yield "not resolved after 180 s"
    yield from expect_pages(scene, 1)


def is_withdrawn(scene: Scene) -> Faults:
    """A release answers 502 while it starts, and then declines the legacy era."""
    scene.at(10)
    scene.server.legacy_error = 502
    scene.at(40)
    scene.server.legacy_tools = None
    scene.server.legacy_error = None

    scene.at(220)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)


STORIES = [
    Story(
        "era-down",
        "`initialize` starts to return 500 while the modern era works. It pages, as a partial outage.",
        fails,
        TWO,
        new_server=both_eras,
        monitor=FAST,
    ),
    Story(
        "era-withdrawn",
        "`initialize` gets 502 for 30 s, and is then declined on purpose. Nobody is paged.",
        is_withdrawn,
        OTHER_TWO,
        new_server=both_eras,
        monitor=FAST,
    ),
]
