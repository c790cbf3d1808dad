"""Faults on the side of an agent."""

import random
import signal
import time

from agents import CEDAR, Agent
from mocks.web import Handler, Listener, certificate
from network import add_address
from resolver import AAAA
from result import Variation
from scene import END, Scene
from steps import expect_no_downtime, expect_pages, expect_silence
from story import Faults, Story

SWAPPING = Agent("elder")
OFFLINE = Agent("ficus")
LAPTOP = Agent("ginkgo", has_ipv6=True)
RESTARTED = Agent("hazel")
TUNNELLED = Agent("ivy")
IPV6_ONLY = Agent("juniper", has_ipv6=True)

VPN_PREFIX = "10.77"
PORTAL = "10.90.0.1"


def remove_ipv4(scene: Scene) -> None:
    """Leaves the agent IPv4 only for the coordinator, the resolver and the canaries."""
    scene.network.ip(IPV6_ONLY, f"route replace unreachable {scene.story.ipv4_prefix}.0.0/16")


def aaaa_fails(scene: Scene) -> Faults:
    remove_ipv4(scene)
    overrides = scene.mesh.resolver.overrides
    domain = scene.host.domain

    scene.at(30)
    scene.mark_fault()
    overrides[IPV6_ONLY] = lambda host, kind: "servfail" if kind == AAAA and host.endswith(domain) else None

    scene.at(150)
    del overrides[IPV6_ONLY]
    blaming = [message for message in scene.messages() if message.incident["reason"] == "dns_no_data"]
    yield from (f"dns_no_data in {message}" for message in blaming[:1])


def aaaa_deleted(scene: Scene) -> Faults:
    remove_ipv4(scene)
    scene.at(220)
    scene.host.set_records(lambda: scene.host.ipv4)

    if not scene.wait(scene.warnings, 180):
        yield "no warning"
    yield from expect_pages(scene, 0)


def vpn_restarts(scene: Scene) -> Faults:
    route = f"{VPN_PREFIX}.0.0/16 dev {{wire}} metric 10"
    scene.network.ip(TUNNELLED, f"route add {route}", f"route add unreachable {VPN_PREFIX}.0.0/16 metric 1000")
    for at, verb in (10, "del"), (35, "add"), (150, "del"), (280, "add"):
        scene.at(at)
        scene.network.ip(TUNNELLED, f"route {verb} {route}")

    scene.at(END)
    yield from (str(message) for message in scene.messages() if message.at < 150)
    if any("give the host IPv4" in message.incident["summary"] for message in scene.messages()):
        yield 'a message advises "give the host IPv4"'
    yield from expect_no_downtime(scene)


def swaps(scene: Scene) -> Faults:
    scene.at(0)
    while scene.now() < 420:
        scene.mesh.signal_agent(SWAPPING, signal.SIGSTOP)
        time.sleep(random.uniform(1, 4))
        scene.mesh.signal_agent(SWAPPING, signal.SIGCONT)
        time.sleep(random.uniform(0.2, 0.8))

    yield from expect_silence(scene)


def goes_offline(scene: Scene) -> Faults:
    for at, loss in (10, 1), (30, 0), (90, 1), (135, 0), (220, 1), (340, 0):
        scene.at(at)
        scene.network.impair(OFFLINE, loss=loss)

    yield from expect_silence(scene)


def travels(scene: Scene) -> Faults:
    add_address(PORTAL)
    Listener(PORTAL, Handler, certificate(["portal"], is_trusted=False))
    address = scene.network.address(LAPTOP)
    connect = "route add default dev {wire}"
    scene.network.ip(LAPTOP, f"-6 {connect}", "route del fd60::/16")

    # It moves to a network with another address, and without IPv6.
    scene.at(10)
    scene.network.ip(LAPTOP, "route del default", "-6 route del default")
    scene.at(35)
    scene.network.ip(LAPTOP, f"address del {address}/24 dev {{wire}}", f"address add {address}0/24 dev {{wire}}")
    scene.network.ip(LAPTOP, connect)

    # It goes offline, and returns behind a captive portal.
    scene.at(150)
    scene.network.ip(LAPTOP, "route del default")
    scene.at(240)
    scene.mesh.resolver.overrides[LAPTOP] = lambda _host, _kind: [PORTAL]
    scene.network.ip(LAPTOP, connect)

    scene.at(310)
    del scene.mesh.resolver.overrides[LAPTOP]
    scene.network.ip(LAPTOP, f"-6 {connect}")
    yield from expect_silence(scene)


def is_killed(scene: Scene) -> Faults:
    for at, pause in (10, 3), (60, 20), (130, 3), (140, 3), (230, 70):
        scene.at(at)
        scene.mesh.kill_agent(RESTARTED)
        time.sleep(pause)
        scene.mesh.start_agent(RESTARTED)

    yield from expect_silence(scene)


STORIES = [
    Story(
        "aaaa-fails",
        "An agent has only IPv6, and its resolver fails AAAA queries. No message claims that the record is gone.",
        aaaa_fails,
        [IPV6_ONLY],
        ipv6_addresses=1,
    ),
    Story(
        "aaaa-deleted",
        "The AAAA record is deleted, and one of two agents needs it. That warns, and does not page.",
        aaaa_deleted,
        [IPV6_ONLY, CEDAR],
        ipv6_addresses=1,
    ),
    Story(
        "vpn",
        "A VPN is down for 25 s, which sends nothing, and then for 130 s, which is no downtime and needs no IPv4.",
        vpn_restarts,
        [TUNNELLED],
        ipv4_prefix=VPN_PREFIX,
        variation=Variation(messages=1),
    ),
    Story(
        "swaps",
        "The only agent's host swaps for seven minutes. Nothing is sent.",
        swaps,
        [SWAPPING],
        monitor={"calls": [{"name": "search"}]},
    ),
    Story(
        "offline",
        "One of two agents is offline for 20 s, 45 s and 2 minutes. Nothing is sent.",
        goes_offline,
        [OFFLINE, CEDAR],
    ),
    Story(
        "laptop",
        "One of two agents loses IPv6, goes offline, and meets a captive portal. Nothing is sent.",
        travels,
        [LAPTOP, CEDAR],
        ipv6_addresses=1,
    ),
    Story("killed", "The only agent is killed and restarted five times. Nothing is sent.", is_killed, [RESTARTED]),
]
