"""Outages that no route sends to a channel."""

import json
from pathlib import Path

from agents import OTHER_TWO, TWO
from mocks.web import Json
from network import RECEIVER
from scene import Scene
from story import Faults, Story


def replace_route(scene: Scene, route: Json) -> int:
    """Adds a chat, which keeps the outage from other stories' webhooks. Returns the exit status of `apply`."""
    name = scene.story.name
    chat = {"type": "slack", "url": f"http://{RECEIVER}/{name}-chat"}
    file = Path(f"{name}.json")
    file.write_text(json.dumps({"channels": {f"{name}-chat": chat}, "routes": {name: route}}))
    return scene.cli("apply", "-f", str(file))


def chat_messages(scene: Scene) -> list[str]:
    """Returns the chat's messages about this story's monitor."""
    path = f"/{scene.story.name}-chat"
    texts = (json.dumps(delivery.body) for delivery in scene.mesh.deliveries if delivery.path == path)
    return [text for text in texts if any(monitor in text for monitor in scene.monitors)]


def fail_until_down(scene: Scene) -> None:
    scene.at(60)
    scene.fail()
    scene.require("outage", lambda: scene.all_are("outage"))


def is_forgotten(scene: Scene) -> Faults:
    route = {"match": {"monitors": list(scene.monitors), "kinds": ["contract"]}, "channels": [scene.story.name]}
    scene.require("new route", lambda: replace_route(scene, route) == 0)
    fail_until_down(scene)

    messages = scene.wait(lambda: chat_messages(scene), 30)
    if not messages:
        yield "the outage reached nobody"
    elif "no route matched" not in messages[0]:
        yield "the alert does not say that no route matched"


def is_left_out(scene: Scene) -> Faults:
    if replace_route(scene, {"match": {"monitors": list(scene.monitors)}, "channels": []}):
        yield "a route without channels is rejected"
        return
    fail_until_down(scene)

    if scene.wait(lambda: chat_messages(scene) or scene.messages(), 60):
        yield "the outage was sent"


STORIES = [
    Story("no-route", "An outage matches no route. The chat gets it, and is told why.", is_forgotten, TWO),
    Story("silent-route", "An outage matches a route without channels. Nothing is sent.", is_left_out, OTHER_TWO),
]
