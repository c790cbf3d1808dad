"""A server with an hourly monitor is repaired, and somebody says or shows so."""

from collections.abc import Callable, Sequence

from agents import OTHER_TWO, TWO, Agent
from mocks.mcp import Server, tool
from mocks.web import Json
from scene import Message, Scene
from steps import expect_pages, expect_status
from story import Faults, Story

HOURLY: Json = {"interval": "1h"}

Hint = Callable[[Scene, Message], Faults]


def probe_now(scene: Scene, _page: Message) -> Faults:
    yield from expect_status(scene.cli("monitor", "probe", *scene.monitors), 0)


def resolve(scene: Scene, page: Message) -> Faults:
    yield from expect_status(scene.cli("incident", "resolve", str(page.incident["id"])), 0)


def deploy(scene: Scene, _page: Message) -> Faults:
    scene.mesh.api("deploys", {"monitors": list(scene.monitors), "version": "2.0", "result": "succeeded"})
    yield from ()


def start_probes(scene: Scene) -> None:
    """Resuming a monitor starts a probe at once."""
    for command in "pause", "resume":
        scene.mesh.try_cli("monitor", command, *scene.monitors)
        scene.at(scene.now() + 3)


def outage(scene: Scene) -> Message:
    """Returns when the agents have stopped confirming."""
    scene.at(10)
    scene.fail()
    start_probes(scene)

    page = scene.require("page", scene.pages)[0]
    scene.at(page.at + 80)
    return page


def repaired(name: str, description: str, hint: Hint, agents: Sequence[Agent]) -> Story:
    def play(scene: Scene) -> Faults:
        page = outage(scene)
        scene.repair()
        yield from hint(scene, page)

        if not scene.wait(lambda: scene.all_are("up"), 45):
            yield "the monitor is not up after 45 s"
        if not scene.wait(scene.resolutions, 120):
            yield "no resolution"

    return Story(name, f"{description} The monitor is up within 45 s.", play, agents, monitor=HOURLY)


def snoozed(scene: Scene, *, is_repaired: bool) -> Faults:
    page = outage(scene)
    yield from expect_status(scene.cli("incident", "resolve", str(page.incident["id"]), "--snooze", "2m"), 0)
    snoozed_at = scene.now()

    scene.at(snoozed_at + 30)
    if is_repaired:
        scene.repair()

    scene.at(snoozed_at + 135)
    yield from expect_pages(scene, 1 if is_repaired else 2)


def tools_restored(scene: Scene) -> Faults:
    pinned = scene.server.tools
    scene.at(10)
    scene.server.tools = [tool("other")]
    start_probes(scene)
    warning = scene.require("warning", scene.warnings, 150)[0]

    scene.server.tools = pinned
    yield from deploy(scene, warning)
    if not scene.wait(scene.resolutions, 120):
        yield "no resolution"
    if not scene.all_are("up"):
        yield "the monitor is not up"


def errors_continue(scene: Scene) -> Faults:
    scene.at(10)
    start_probes(scene)
    warning = scene.require("warning", scene.warnings, 150)[0]

    calls: list[str] = []

    def count_calls(client: str, step: str) -> float:
        calls.extend([client] if step == "search" else [])
        return 0

    scene.server.latency = count_calls
    yield from deploy(scene, warning)
    scene.at(scene.now() + 60)
    # A scheduled probe can fall into that minute too.
    if len(calls) > 2 * len(scene.story.agents):
        yield f"{len(calls)} calls of the failing tool"


STORIES = [
    Story(
        "tools-restored",
        "A deploy restores a removed tool. The warning ends, and the monitor is up.",
        tools_restored,
        OTHER_TWO,
        monitor=HOURLY,
    ),
    Story(
        "errors-continue",
        "A tool that has never worked still returns errors after a deploy. Each agent stops at the first.",
        errors_continue,
        TWO,
        new_server=lambda: Server(result="Error: connection refused by database"),
        monitor=HOURLY | {"calls": [{"name": "search"}]},
    ),
    repaired("probe-now", "`monitor probe` succeeds.", probe_now, TWO),
    repaired("by-hand", "The incident is resolved by hand.", resolve, OTHER_TWO),
    repaired("deployed", "A deploy finishes.", deploy, TWO),
    Story(
        "snooze-repaired",
        "The server is repaired during a snooze. It does not page again.",
        lambda scene: snoozed(scene, is_repaired=True),
        OTHER_TWO,
        monitor=HOURLY,
    ),
    Story(
        "snooze-failing",
        "The server still fails at the end of a snooze. It pages again at once.",
        lambda scene: snoozed(scene, is_repaired=False),
        TWO,
        monitor=HOURLY,
    ),
]
