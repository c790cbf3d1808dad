"""Responses to a shared incident, before a message has named all its members."""

import time
from collections.abc import Callable, Sequence

from agents import OTHER_TWO, TWO, Agent
from mocks.web import Json
from result import Variation
from scene import Scene
from steps import expect_pages, expect_status, outage
from story import Faults, Story

SERVERS = ("docs", "shop", "crm")

# Responds to the incident, which is given as its page described it.
Response = Callable[[Scene, Json], Faults]


def with_cli(command: str, *options: str) -> Response:
    def respond(scene: Scene, paged: Json) -> Faults:
        yield from expect_status(scene.cli("incident", "show", str(paged["id"])), 0)
        yield from expect_status(scene.cli("incident", command, str(paged["id"]), *options), 0)

    return respond


def with_api(query: str) -> Response:
    """In `query`, `{paged}` and `{present}` stand for the incident's revisions."""

    def respond(scene: Scene, paged: Json) -> Faults:
        path = f"incidents/{paged['id']}"
        revisions = {"paged": paged["revision"], "present": scene.mesh.api(path)["revision"]}
        scene.mesh.api(f"{path}/ack{query.format(**revisions)}", {})
        yield from ()

    return respond


def story(
    name: str, description: str, respond: Response, agents: Sequence[Agent], *, start: float, pages: int = 1
) -> Story:
    def play(scene: Scene) -> Faults:
        paged = outage(scene, start, SERVERS[0]).incident
        scene.fail()
        path = f"incidents/{paged['id']}"
        scene.require("shared incident", lambda: len(scene.mesh.api(path)["monitors"]) == len(SERVERS), 45)

        yield from respond(scene, paged)
        time.sleep(100)
        yield from expect_pages(scene, pages)

    return Story(
        name,
        f"Three servers fail, and the page names one. {description}",
        play,
        agents,
        servers=SERVERS,
        monitor={"interval": "10s"},
        variation=Variation(messages=1, downtime_seconds=60),
    )


STORIES = [
    story("ack-cli", "`incident ack` stops the paging.", with_cli("ack"), TWO, start=10),
    story(
        "snooze",
        "`incident resolve --snooze 1h` stops the paging.",
        with_cli("resolve", "--snooze", "1h"),
        OTHER_TWO,
        start=0,
    ),
    story("ack-api", "An acknowledgement without a revision covers all.", with_api(""), TWO, start=150),
    story(
        "ack-present",
        "An acknowledgement of the present revision covers all.",
        with_api("?revision={present}"),
        OTHER_TWO,
        start=280,
    ),
    story(
        "ack-stale",
        "After an acknowledgement of the page's revision, the other two page.",
        with_api("?revision={paged}"),
        TWO,
        start=300,
        pages=2,
    ),
]
