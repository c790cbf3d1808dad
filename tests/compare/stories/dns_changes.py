"""Failures that begin with a change in DNS, and those that only coincide with one."""

import itertools
import json

from agents import OTHER_TWO, THREE, TWO, Agent
from scene import Message, Scene
from steps import expect_pages, expect_silence
from story import Faults, Story

REMARK = "The host name now resolves to"
DUAL_STACK = (Agent("quince", has_ipv6=True), Agent("tupelo", has_ipv6=True))


def text_of(message: Message) -> str:
    return json.dumps(message.incident)


def lapses(scene: Scene) -> Faults:
    own, parked = scene.host.ipv4
    scene.host.set_records(lambda: [own])
    scene.at(60)
    scene.host.close_ports([parked])

    scene.at(130)
    scene.mark_fault()
    scene.host.set_records(lambda: [parked])
    page = scene.require("page", scene.pages)[0]
    if f"{REMARK} {parked}, and no longer to {own}" not in page.incident["summary"]:
        yield f"the page does not give both addresses: {page.incident['summary']}"


def rotates(scene: Scene, *, is_refused: bool) -> Faults:
    """The name gets another address every 40 s, also when the server starts to fail."""
    host = scene.host
    for second, address in zip(itertools.count(0, 40), host.ipv4):
        scene.at(second)
        host.set_records([address].copy)

    if is_refused:
        scene.mark_fault()
        host.close_ports(host.ipv4)
    else:
        scene.fail()
    page = scene.require("page", scene.pages)[0]
    if REMARK in text_of(page):
        yield f"the page blames DNS: {page.incident['summary']}"


def loses_ipv4(scene: Scene) -> Faults:
    scene.at(130)
    scene.mark_fault()
    scene.host.set_records(lambda: scene.host.ipv6)

    alert = scene.require("alert", lambda: scene.pages() + scene.warnings(), 240)[0]
    if "A record" not in text_of(alert) or scene.host.ipv4[0] in alert.incident["title"]:
        yield f"the alert does not name the lost record: {alert}"


def loses_ipv4_unnoticed(scene: Scene) -> Faults:
    scene.at(130)
    scene.mark_fault()
    scene.host.set_records(lambda: scene.host.ipv6)

    warnings = scene.wait(scene.warnings, 240)
    if not any("A record" in text_of(warning) for warning in warnings):
        yield "no warning names the lost record"
    yield from expect_pages(scene, 0)


def loses_ipv6(scene: Scene) -> Faults:
    scene.at(130)
    scene.host.set_records(lambda: scene.host.ipv4)
    yield from expect_silence(scene)


STORIES = [
    Story(
        "lapsed",
        "The name leads to another host, which refuses connections. The page gives both addresses.",
        lapses,
        TWO,
        ipv4_addresses=2,
    ),
    Story(
        "rotates-502",
        "A CDN rotates its addresses, and the server behind it fails. The page does not blame DNS.",
        lambda scene: rotates(scene, is_refused=False),
        OTHER_TWO,
        ipv4_addresses=6,
    ),
    Story(
        "rotates-refused",
        "A load balancer rotates its addresses, and then refuses connections. The page does not blame DNS.",
        lambda scene: rotates(scene, is_refused=True),
        TWO,
        ipv4_addresses=6,
    ),
    Story(
        "a-deleted",
        "The A record is deleted, and one of three agents has IPv6. The alert names the record.",
        loses_ipv4,
        THREE,
        ipv6_addresses=1,
    ),
    Story(
        "a-deleted-dual",
        "The A record is deleted, and both agents have IPv6. A warning names the record.",
        loses_ipv4_unnoticed,
        DUAL_STACK,
        ipv6_addresses=1,
    ),
    Story(
        "aaaa-deleted-dual",
        "The AAAA record is deleted, and both agents have IPv4. Nothing is sent.",
        loses_ipv6,
        DUAL_STACK,
        ipv6_addresses=1,
    ),
]
