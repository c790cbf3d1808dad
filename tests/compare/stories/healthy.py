"""Everyday changes of a healthy server."""

import random
import time

from agents import OTHER_TWO, THREE
from scene import Scene
from steps import expect_silence
from story import Faults, Story

SERVERS = ("docs", "shop", "crm")


def rotates(scene: Scene) -> Faults:
    host = scene.host
    old, new = host.ipv4[:3], host.ipv4[3:]

    def publish(pool: list[str], ipv6: list[str]) -> None:
        host.set_records(lambda: random.sample(pool, 2) + ipv6)

    publish(old, [])
    for at, pool, ipv6 in (30, old, host.ipv6), (120, new, host.ipv6), (240, new, []):
        scene.at(at)
        publish(pool, ipv6)

    scene.at(250)
    host.close_ports(old + host.ipv6)
    yield from expect_silence(scene)


def rolls(scene: Scene) -> Faults:
    scene.at(130)
    scene.mesh.api("deploys", {"monitors": list(scene.monitors), "version": "2.0", "result": "running"})
    for server in scene.servers.values():
        server.error_share = 0.3

    for _ in range(3):
        scene.fail()
        time.sleep(8)
        scene.repair()
        time.sleep(10)

    for server in scene.servers.values():
        server.version = "2.0"
    yield from expect_silence(scene)


STORIES = [
    Story(
        "rotates",
        "A CDN rotates and retires addresses, and adds and removes an AAAA record. Nothing is sent.",
        rotates,
        THREE,
        servers=SERVERS,
        ipv4_addresses=6,
        ipv6_addresses=1,
    ),
    Story(
        "rolls",
        "A rolling deploy fails 30% of requests for 8 s, three times. Nothing is sent.",
        rolls,
        OTHER_TWO,
        servers=SERVERS,
    ),
]
