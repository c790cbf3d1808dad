"""Assertions on a tool's result."""

import json
from functools import partial

from agents import OTHER_TWO, Agent
from mocks.mcp import Server
from mocks.web import Json
from result import Variation
from scene import Scene
from steps import expect_silence, expect_status
from story import Faults, Story

# Large results must not delay the probes of other stories.
KAPOK = Agent("kapok", 20)
STATUS_IS_OK = {"json_path": "$.status", "equals": "ok"}
USER_ERROR = "Error: user 0 does not exist"


def large_result(status: str) -> str:
    """Returns about 1 MB of JSON."""
    rows = [{"id": number, "name": f"r{number}", "ok": True} for number in range(30_000)]
    return json.dumps({"status": status, "rows": rows}, separators=(",", ":"))


def asserting(assertion: Json) -> Json:
    return {"era": "modern", "calls": [{"name": "search", "expect": {"assert": [assertion]}}]}


def probes(scene: Scene, *, expected: int, options: tuple[str, ...] = ()) -> Faults:
    yield from expect_status(scene.probe("--call", "search", "--assert", json.dumps(STATUS_IS_OK), *options), expected)


def becomes_wrong(scene: Scene) -> Faults:
    scene.at(30)
    scene.server.result = large_result("stale")
    scene.mark_fault()
    if not scene.wait(scene.pages, 120):
        yield "no page"
        return

    scene.server.result = large_result("ok")
    scene.repair()
    if not scene.wait(scene.resolutions, 240):
        yield "no resolution"


def warns(scene: Scene) -> Faults:
    scene.at(0)
    if not scene.wait(scene.warnings, 200):
        yield "no warning"


STORIES = [
    Story(
        "large-wrong",
        "`$.status` is wrong beside 30,000 rows. `probe` exits with 1.",
        partial(probes, expected=1),
        new_server=lambda: Server(result=large_result("stale")),
    ),
    Story(
        "large-right",
        "`$.status` is right beside 30,000 rows. `probe --fail-on degraded` exits with 0.",
        partial(probes, expected=0, options=("--fail-on", "degraded")),
        new_server=lambda: Server(result=large_result("ok")),
    ),
    Story(
        "large-monitor",
        "`$.status` becomes wrong beside 30,000 rows, and then right. The monitor pages and resolves.",
        becomes_wrong,
        [KAPOK],
        new_server=lambda: Server(result=large_result("ok")),
        monitor=asserting(STATUS_IS_OK),
        variation=Variation(seconds_to_page=35),
    ),
    Story(
        "expected-error",
        'A call tests an error, and asserts that it contains "does not exist". Nothing is sent.',
        expect_silence,
        OTHER_TWO,
        new_server=partial(Server, result=USER_ERROR),
        monitor=asserting({"path": "$.content[0].text", "contains": "does not exist"}),
    ),
    Story(
        "unexpected-error",
        'A call returns the same error, and asserts only that it contains "user". That warns.',
        warns,
        OTHER_TWO,
        new_server=partial(Server, result=USER_ERROR),
        monitor=asserting({"path": "$.content[0].text", "contains": "user"}),
    ),
]
