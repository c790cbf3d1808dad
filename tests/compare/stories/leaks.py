"""Secrets that must neither leak nor be lost."""

import json
from functools import partial
from pathlib import Path

from agents import TWO
from mocks.mcp import Server
from mocks.web import Json
from scene import Scene
from steps import expect_status
from story import Faults, Story

CALLING = {"calls": [{"name": "search"}]}
PASSWORD = "Wq7zXv2k"
REQUEST_ID = "550e8400-e29b-41d4-a716-446655440000"


def pages(scene: Scene, *, shown: str, hidden: str | None = None) -> Faults:
    scene.at(30)
    scene.server.tool_fails = True
    scene.mark_fault()
    page = json.dumps(scene.require("page", scene.pages, 120)[0].incident)
    if shown not in page:
        yield f"the page lacks {shown}"
    if hidden and hidden in page:
        yield f"the page has {hidden}"


def applies_again(scene: Scene, *, headers: Json, expected: int) -> Faults:
    name, path = scene.story.name, Path(f"{scene.story.name}.json")
    monitor = {"url": scene.host.urls[scene.story.servers[0]], "paused": True}
    path.write_text(json.dumps({"monitors": {name: monitor | {"headers": {"Authorization": "Bearer first"}}}}))
    scene.mesh.cli(f"apply {path}")

    path.write_text(json.dumps({"monitors": {name: monitor | {"headers": headers}}}))
    yield from expect_status(scene.cli("apply", str(path)), expected)
    if not scene.mesh.api(f"monitors/{name}")["spec"].get("headers"):
        yield "the token is gone"


STORIES = [
    Story(
        "quoted-password",
        "A tool's error quotes its database's URL. The page has the host, but not the password.",
        partial(pages, shown="@db.internal/notes", hidden=PASSWORD),
        TWO,
        new_server=partial(Server, tool_error=f"No connection to postgres://app:{PASSWORD}@db.internal/notes"),
        monitor=CALLING,
    ),
    Story(
        "quoted-request-id",
        "A tool's error quotes a request ID. The page has it.",
        partial(pages, shown=REQUEST_ID),
        TWO,
        new_server=partial(Server, tool_error=f"Internal error, request_id={REQUEST_ID}"),
        monitor=CALLING,
    ),
    Story(
        "token-left-out",
        "A script applies a file that lacks a monitor's token. `apply` exits with 7, and the token stays.",
        partial(applies_again, headers={}, expected=7),
    ),
    Story(
        "token-replaced",
        "A script applies a file with another token. `apply` exits with 0.",
        partial(applies_again, headers={"Authorization": "Bearer second"}, expected=0),
    ),
]
