"""A call or a login fails, with default settings. That pages only if it has worked."""

from functools import partial

from agents import OTHER_TWO, TWO
from mocks.mcp import Server
from mocks.oauth import Login
from mocks.web import Json
from scene import Scene
from steps import expect_no_downtime, expect_pages, expect_status
from story import Faults, Story

DEAD = "Error: could not connect to database"
CALLING: Json = {"calls": [{"name": "search"}]}


def expect_episode(scene: Scene) -> Faults:
    if not scene.wait(scene.resolutions, 180):
        yield "no resolution"
    yield from expect_pages(scene, 1)
    if not scene.downtime():
        yield "the report has no downtime"


def database_dies(scene: Scene) -> Faults:
    sound = scene.server.result
    scene.at(10)
    scene.server.result = DEAD
    scene.mark_fault()
    yield from expect_status(scene.probe("--call", "search"), 1)
    if not scene.wait(scene.pages, 120):
        yield "no page"
        return

    scene.server.result = sound
    scene.repair()
    yield from expect_episode(scene)


def login_dies(scene: Scene) -> Faults:
    login = scene.server.login
    assert login
    scene.at(10)
    if login.registration_requests:
        yield "the registration endpoint got a POST"
    login.is_down = True
    scene.mark_fault()
    if not scene.wait(scene.pages, 150):
        yield "no page"
        return

    login.is_down = False
    scene.repair()
    yield from expect_episode(scene)


def only_warns(scene: Scene) -> Faults:
    scene.at(200)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)
    if not scene.warnings():
        yield "no warning"


STORIES = [
    Story(
        "database-dies",
        "A tool that has worked returns only an error text. That pages, and `probe` exits with 1.",
        database_dies,
        TWO,
        monitor=CALLING,
    ),
    Story(
        "database-never",
        "A tool has always returned that text. That only warns.",
        only_warns,
        OTHER_TWO,
        new_server=partial(Server, result=DEAD),
        monitor=CALLING,
    ),
    Story(
        "login-dies",
        "The issuer behind a monitor without a credential stops. That pages.",
        login_dies,
        OTHER_TWO,
        new_server=lambda: Server(login=Login()),
    ),
    Story(
        "login-never",
        "That issuer has never worked. The monitor only warns about its 401.",
        only_warns,
        TWO,
        new_server=lambda: Server(login=Login(is_down=True)),
    ),
]
