"""Faults of a host with several names."""

from agents import TWO
from result import Variation
from scene import Scene
from steps import expect_pages, outage, recover
from story import Faults, Story


def reboots(scene: Scene) -> Faults:
    """Each monitor meets the error of the moment at which it probes, so a wrong build can be lucky."""
    addresses = scene.host.addresses
    scene.at(20)
    scene.fail()

    scene.at(32)
    scene.host.close_ports(addresses)

    scene.at(44)
    for agent in scene.story.agents:
        scene.network.impair(agent, addresses, loss=1)

    scene.at(84)
    for agent in scene.story.agents:
        scene.network.impair(agent, addresses)

    scene.at(94)
    scene.host.open_ports()

    scene.at(114)
    recover(scene)
    yield from expect_pages(scene, 1)


def fail_separately(scene: Scene) -> Faults:
    outage(scene, 240, "docs")
    scene.fail("shop", status=500)

    scene.wait(lambda: len(scene.pages()) > 1)
    yield from expect_pages(scene, 2)


STORIES = [
    Story(
        "reboots",
        "A host with four names reboots: 502, a closed port, silence, and 502 again. It pages once.",
        reboots,
        TWO,
        servers=("docs", "shop", "crm", "wiki"),
        monitor={"interval": "60s"},
        variation=Variation(messages=2, seconds_to_page=40, downtime_seconds=150),
    ),
    Story(
        "separate-errors",
        "Two servers behind one address fail with errors of their own. Both page.",
        fail_separately,
        TWO,
        servers=("docs", "shop"),
    ),
]
