"""Tool lists that a server replaces early in each session."""

from collections.abc import Sequence
from functools import partial

from agents import OTHER_TWO, TWO, Agent
from mocks.mcp import Server, tool
from mocks.web import Json
from scene import NotJudged, Scene
from steps import expect_silence, expect_status
from story import Faults, Play, Story

# A session's first and second list.
Lists = tuple[list[Json], list[Json]]


def choice(*values: str) -> list[Json]:
    return [tool(database={"type": "string", "enum": list(values)})]


DESCRIBED = ([tool()], [tool(description="Searches 3 collections.")])
CHOICES = (choice("main"), choice("main", "sales"))
PLACEHOLDER = ([tool("connect")], [tool("switch")])
ADDED = ([tool()], [tool(), tool("switch")])


def is_steady(scene: Scene) -> Faults:
    yield from expect_silence(scene)
    if count := sum(transition.verdict == "degraded" for transition in scene.transitions()):
        yield f"the verdict became degraded {count} times"


def loses_tool(scene: Scene) -> Faults:
    scene.at(60)
    scene.server.later_tools = [tool("switch")]

    def has_warned() -> bool:
        return any(warning.at > 60 and warning.incident["kind"] == "contract" for warning in scene.warnings())

    if not scene.wait(has_warned, 200):
        yield "no warning"


def checks_baseline(scene: Scene, *, expected: int, changed: Lists | None = None) -> Faults:
    file = f"{scene.story.name}.json"
    if status := scene.probe("--era", "legacy", "--write-baseline", file):
        raise NotJudged(f"--write-baseline exited with {status}")

    if changed:
        scene.server.tools, scene.server.later_tools = changed
    yield from expect_status(scene.probe("--era", "legacy", "--baseline", file), expected)


def story(
    name: str,
    description: str,
    play: Play,
    lists: Lists,
    agents: Sequence[Agent] = (),
    delays: Sequence[float] = (0.3,),
) -> Story:
    new_server = partial(Server, is_legacy=True, tools=lists[0], later_tools=lists[1], delays=delays)
    return Story(name, description, play, agents, new_server=new_server, monitor={"era": "legacy", "interval": "20s"})


STORIES = [
    story("describes", "Each session fills in a tool's description. The server stays up.", is_steady, DESCRIBED, TWO),
    story("enum", "Each session adds a value to an enum. The server stays up.", is_steady, CHOICES, OTHER_TWO),
    story(
        "placeholder",
        "Each session replaces a placeholder at once. The server stays up.",
        is_steady,
        PLACEHOLDER,
        TWO,
    ),
    story(
        "placeholder-late",
        "Each session replaces a placeholder after 1 to 3.5 s. The server stays up.",
        is_steady,
        PLACEHOLDER,
        OTHER_TWO,
        delays=(1, 1.4, 3.5, 1.7, 2.6, 3, 1.2),
    ),
    story(
        "one-in-nine",
        "Each session adds a tool at once, but one in nine takes 3 s. The server stays up.",
        is_steady,
        ADDED,
        OTHER_TWO,
        delays=(0.1,) * 8 + (3,),
    ),
    story(
        "loses-tool",
        "A tool leaves the second list. That warns.",
        loses_tool,
        ([tool("connect")], [tool("switch"), tool()]),
        TWO,
    ),
    story(
        "baseline-description",
        "Each session fills in a description. `--baseline` accepts the file that was just written.",
        partial(checks_baseline, expected=0),
        DESCRIBED,
    ),
    story(
        "baseline-enum",
        "Each session adds a value to an enum. `--baseline` accepts the file that was just written.",
        partial(checks_baseline, expected=0),
        CHOICES,
    ),
    story(
        "baseline-changed",
        "`--baseline` rejects a real change of such a server.",
        partial(checks_baseline, expected=1, changed=(choice("other"), choice("other", "sales"))),
        CHOICES,
    ),
]
