"""An agent's clock is three hours behind, so it rejects the server's new certificate."""

from agents import ALDER, Agent
from scene import Scene
from steps import expect_no_downtime, expect_pages
from story import Faults, Story

RESUMED = Agent("tamarind")
ALSO_RESUMED = Agent("wattle")


def set_clock_back(scene: Scene, agent: Agent) -> None:
    scene.at(10)
    scene.mesh.kill_agent(agent)
    scene.mesh.start_agent(agent, clock_offset="-3h")


def clock_is_wrong(scene: Scene) -> Faults:
    set_clock_back(scene, RESUMED)
    scene.at(240)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)
    blaming = [message for message in scene.messages() if message.incident["reason"] == "tls_cert_not_yet_valid"]
    yield from (f"tls_cert_not_yet_valid in {message}" for message in blaming[:1])
    if not any(incident["reason"] == "agent_clock" for incident in scene.mesh.api("incidents")["incidents"]):
        yield "no warning names the clock"


def server_stops_too(scene: Scene) -> Faults:
    set_clock_back(scene, ALSO_RESUMED)
    scene.at(120)
    scene.host.close_ports(scene.host.addresses)
    scene.mark_fault()
    if not scene.wait(scene.pages, 120):
        yield "no page"
    elif (reason := scene.pages()[0].incident["reason"]) != "tcp_refused":
        yield f"the page has the reason {reason}"


STORIES = [
    Story(
        "wrong-clock",
        "One of two agents has a wrong clock. A warning names the clock, and nothing blames the server.",
        clock_is_wrong,
        [RESUMED, ALDER],
    ),
    Story(
        "wrong-clock-outage",
        "The server then stops accepting connections. That pages.",
        server_stops_too,
        [ALSO_RESUMED, ALDER],
    ),
]
