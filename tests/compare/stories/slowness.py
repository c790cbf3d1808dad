"""Servers that become slow. Every reported latency is compared with the mock's own log."""

import random
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import median

from agents import Agent
from mocks.mcp import Server, tool
from result import Variation
from scene import NotJudged, Scene
from steps import expect_no_downtime, expect_pages
from story import Faults, Play, Story

# The mock cannot see the network's share of a probe, so these agents have almost none.
NEAR = (Agent("sallow", 2), Agent("sumac", 2), Agent("spruce", 2))
START = 45
# A warning is sent 10.5 minutes after the first slow probe.
WARNED_BY = START + 700
END = WARNED_BY + 120
# The seconds that each request usually takes, and that a slowdown adds to a probe.
USUAL = 0.15
ADDED = 2.4
TOLERANCE = 0.2

DURATION = r"([\d.]+) (ms|s)"
# Matches "2.4 s, usually 125 ms" and "2400 ms, and is usually 125 ms".
FIGURES = rf"{DURATION},? (?:and )?(?:is )?usually {DURATION}"


@dataclass(frozen=True)
class Latency:
    current_ms: float
    usual_ms: float

    def __str__(self) -> str:
        return f"{self.current_ms:.0f} ms, usually {self.usual_ms:.0f} ms"

    def is_near(self, truth: "Latency") -> bool:
        pairs = ((self.current_ms, truth.current_ms), (self.usual_ms, truth.usual_ms))
        return all(abs(reported - true) <= TOLERANCE * true for reported, true in pairs)


def new_server() -> Server:
    return Server(tools=[tool(), tool("fetch")], latency=lambda _, step: 0 if step == "tls" else USUAL)


def delay(scene: Scene, added: Callable[[str, str], float]) -> None:
    """Replaces the seconds that are added for a client and a step."""
    scene.server.latency = lambda client, step: added(client, step) + (0 if step == "tls" else USUAL)


def slow_down(scene: Scene, steps: Sequence[str], seconds: float = ADDED, agents: Sequence[Agent] = NEAR) -> None:
    """Divides `seconds` among some steps of the agents' probes, from `START` at the earliest."""
    scene.at(START)
    scene.mark_fault()
    share = seconds / len(steps)
    delay(scene, lambda client, step: share if step in steps and scene.network.agent_at(client) in agents else 0)


def slow_down_server(scene: Scene, seconds: float = ADDED, agents: Sequence[Agent] = NEAR) -> None:
    slow_down(scene, ("tools/list", "search", "fetch"), seconds, agents)


def truth(scene: Scene, agents: Sequence[Agent]) -> Latency:
    """Returns the median duration of the agents' latest probes, and of those before the slowdown."""
    probes = [timing for timing in scene.server.timings if timing.calls]
    probes = [probe for probe in probes if scene.network.agent_at(probe.client) in agents]
    earlier = [probe for probe in probes if probe.start + probe.seconds < scene.zero + START]
    if not earlier:
        raise NotJudged("no probe before the slowdown")

    latest = probes[-3 * len(agents) :]
    return Latency(*(median(probe.seconds for probe in period) * 1000 for period in (latest, earlier)))


def figures(text: str, prefix: str = "") -> list[Latency]:
    """Returns each pair of a current and a usual latency that follows the pattern `prefix`."""
    scale = {"ms": 1, "s": 1000}
    return [
        Latency(float(current) * scale[current_unit], float(usual) * scale[usual_unit])
        for current, current_unit, usual, usual_unit in re.findall(prefix + FIGURES, text)
    ]


def expect_figures(source: str, reported: Sequence[Latency], true: Latency) -> Faults:
    if not any(latency.is_near(true) for latency in reported):
        yield f"{source} has {' and '.join(map(str, reported)) or 'no figures'} instead of {true}"


def expect_regions(scene: Scene, slow: Sequence[Agent]) -> Faults:
    """The API, the overview and the CLI must have the true figures of the slow regions, and of no others."""
    (monitor,) = scene.monitors
    statuses = scene.mesh.api("statuses?limit=1000")["statuses"]
    listed = next(status for status in statuses if status["monitor"] == monitor).get("slow_regions", {})
    own = scene.mesh.api(f"monitors/{monitor}/status").get("slow_regions", {})
    row = scene.mesh.page(f"/ui?q={monitor}").partition(f'id="monitor-{monitor}"')[2].partition("</tr>")[0]
    cells = dict(re.findall(r'<td class="region" data-label="(\w+)">(.*?)</td>', row, re.DOTALL))
    line = "".join(line for line in scene.mesh.cli("status").splitlines() if line.startswith(f"{monitor} "))
    details = scene.mesh.cli(f"status {monitor}")

    for agent in NEAR:
        region = agent.region
        reports = {
            "the list of statuses": [Latency(**listed[region])] if region in listed else [],
            "the status": [Latency(**own[region])] if region in own else [],
            "the overview": figures(" ".join(re.sub("<[^>]*>", " ", cells.get(region, "")).split())),
            "`parallax status`": figures(line, f"{region}: "),
            "`parallax status MONITOR`": figures(details, f"{region}: "),
        }
        for source, reported in reports.items():
            if agent in slow:
                yield from expect_figures(f"for {region}, {source}", reported, truth(scene, [agent]))
            elif reported:
                yield f"{source} calls {region} slow"


def expect_warning(scene: Scene, *, slow: Sequence[Agent] = NEAR, names: str = "") -> Faults:
    """Waits for the one warning, which must have the true figures and contain `names`."""
    warnings = scene.wait(scene.warnings, WARNED_BY - scene.now())
    if warnings:
        summary = warnings[0].incident["summary"]
        yield from expect_figures("the warning", figures(summary), truth(scene, slow))
        if names not in summary:
            yield f'the warning does not name "{names}": {summary}'
    else:
        yield "no warning"

    yield from expect_regions(scene, slow)
    yield from expect_pages(scene, 0)
    yield from expect_no_downtime(scene)
    yield from (f"{message}, while the server is slow" for message in scene.resolutions())

    verdicts = [change.verdict for change in scene.transitions() if change.at > START]
    if slow == NEAR and verdicts[-1:] != ["degraded"]:
        yield "the verdict is not degraded"
    if "up" in verdicts:
        yield "the verdict returned to up, while the server is slow"


def step(scene: Scene) -> Faults:
    slow_down_server(scene)
    scene.at(START + 90)
    yield from (f"after 90 s, {fault}" for fault in expect_regions(scene, NEAR))
    yield from expect_warning(scene)


def two_steps(scene: Scene) -> Faults:
    slow_down_server(scene)
    scene.at(START + 300)
    slow_down_server(scene, 2 * ADDED)
    yield from expect_warning(scene)


def after_edit(scene: Scene) -> Faults:
    (monitor,) = scene.monitors
    scene.at(START - 5)
    scene.mesh.cli(f"monitor edit {monitor} --label team=search")
    slow_down_server(scene)
    yield from expect_warning(scene)


def during_gate(scene: Scene) -> Faults:
    (monitor,) = scene.monitors
    slow_down_server(scene)
    scene.server.version = "2.0"
    scene.mesh.api("deploys", {"monitors": [monitor], "version": "2.0"})
    # The limit lets the gate probe for its whole time, instead of rolling back at once.
    scene.mesh.api("gates", {"monitor": monitor, "max_p95": "9s", "for": "10m"})
    yield from expect_warning(scene)


def one_region(scene: Scene) -> Faults:
    slow_down_server(scene, agents=NEAR[:1])
    yield from expect_warning(scene, slow=NEAR[:1], names=NEAR[0].region)


def one_part(scene: Scene, *, part: str, names: str) -> Faults:
    slow_down(scene, [part])
    yield from expect_warning(scene, names=names)


def recovers(scene: Scene) -> Faults:
    (monitor,) = scene.monitors
    slow_down_server(scene)
    yield from expect_warning(scene)

    delay(scene, lambda _client, _step: 0)
    scene.repair()

    def is_better() -> bool:
        status = scene.mesh.api(f"monitors/{monitor}/status")
        return bool(status["verdict"] == "up" or status.get("is_recovering"))

    if not scene.wait(is_better, 45):
        yield "neither up nor recovering after 45 s"
    if not scene.wait(scene.resolutions, END + 120 - scene.now()):
        yield "no resolution"
    yield from (f"after the recovery, {fault}" for fault in expect_regions(scene, ()))


def one_in_five(scene: Scene) -> Faults:
    # Evenly spaced slow probes would never come in pairs. The seeds give both builds the same ones.
    draws = {scene.network.address(agent): random.Random(agent.name) for agent in NEAR}
    scene.at(START)
    delay(scene, lambda client, step: ADDED if step == "search" and draws[client].random() < 0.2 else 0)

    scene.at(WARNED_BY)
    yield from map(str, scene.messages()[:1])
    if (count := sum(change.at > START for change in scene.transitions())) > 1:
        yield f"the verdict changed {count} times"


def story(name: str, description: str, play: Play, interval: str = "10s") -> Story:
    return Story(
        name,
        description,
        play,
        agents=NEAR,
        new_server=new_server,
        monitor={"interval": interval, "era": "modern", "calls": [{"name": "search"}, {"name": "fetch"}]},
        end=END,
        # Other stories would disturb the latencies, so these fill a wave.
        load=8,
        variation=Variation(messages=1),
    )


STORIES = [
    story("slow-step", "Probes become 2.4 s slower. One warning, and true figures everywhere.", step),
    story("slow-twice", "A slow server slows again before its warning, which has the later figures.", two_steps),
    story("slow-edited", "A label is edited just before the server slows. One warning.", after_edit),
    story("slow-gated", "A slow release is gated. It stays degraded, with one warning.", during_gate, "20s"),
    story("slow-region", "The server is slow for one region. One warning, which names it.", one_region),
    story(
        "slow-tool",
        "One of two tools becomes slow. One warning, which names it.",
        partial(one_part, part="search", names="search"),
    ),
    story(
        "slow-handshake",
        "The TLS handshake becomes slow. One warning, which names it.",
        partial(one_part, part="tls", names="TLS"),
    ),
    story("slow-recovers", "A slow server is fast again after its warning. One resolution.", recovers),
    story("slow-tail", "One probe in five is slow. No message, and the verdict does not flicker.", one_in_five),
]
