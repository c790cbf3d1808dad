"""The record of the past, after a stop of the coordinator or an ordinary edit."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial

from agents import OTHER_TWO, TWO
from mesh import Setup
from mocks.web import Json
from scene import Scene
from steps import expect_status
from story import Faults, Story

INTERVAL = 10
FAST = {"interval": f"{INTERVAL}s"}
# One interval, and the time that a probe and a story's step take.
TOLERANCE = INTERVAL + 2
# The stories that share a coordinator stop it for this time.
STOP, START = 60, 240
# By then, the backlog is in the record.
READ = 330

# A start and an end, in the story's seconds.
Period = tuple[int, int]


def timestamp(scene: Scene, second: float) -> str:
    return datetime.fromtimestamp(time.time() - scene.now() + second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def second_of(scene: Scene, text: str) -> float:
    return datetime.fromisoformat(text).timestamp() - time.time() + scene.now()


def monitor_of(scene: Scene) -> str:
    return next(iter(scene.monitors))


def break_server(scene: Scene, outage: Period) -> None:
    scene.at(outage[0])
    scene.fail()
    scene.at(outage[1])
    scene.repair()


def read_report(scene: Scene) -> Json:
    scene.at(READ)
    period = f"from={timestamp(scene, 0)}&to={timestamp(scene, READ - 30)}"
    report: Json = scene.mesh.api(f"report?monitor={monitor_of(scene)}&{period}")["monitors"][0]
    return report


def expect_outages(scene: Scene, report: Json, expected: Sequence[Period]) -> Faults:
    found = [(second_of(scene, outage["from"]), second_of(scene, outage["to"])) for outage in report["outages"]]
    edges = zip(sum(found, ()), sum(expected, ()), strict=False)
    if len(found) != len(expected) or any(abs(reported - true) > TOLERANCE for reported, true in edges):
        rounded = [(round(start), round(end)) for start, end in found]
        yield f"the report has the outages {rounded} instead of {list(expected)}"


def expect_observed(report: Json) -> Faults:
    if (seconds := report["unobserved_seconds"]) > TOLERANCE:
        yield f"{seconds} s are unobserved, although every probe has arrived"


def stops(scene: Scene, *, outages: Sequence[Period], maintenance: Period | None = None) -> Faults:
    if maintenance:
        scene.at(0)
        times = ("--from", timestamp(scene, maintenance[0]), "--until", timestamp(scene, maintenance[1]))
        yield from expect_status(scene.cli("maintenance", monitor_of(scene), *times), 0)

    scene.at(STOP)
    scene.mesh.kill_coordinator()
    for outage in outages:
        break_server(scene, outage)
    scene.at(START)
    scene.mesh.start_coordinator()

    start, end = maintenance or (0, 0)
    unplanned = [outage for outage in outages if not start <= outage[0] < outage[1] <= end]
    report = read_report(scene)
    yield from expect_outages(scene, report, unplanned)
    yield from expect_observed(report)
    if abs(report["maintenance_seconds"] - (end - start)) > 2:
        yield f"the report has {report['maintenance_seconds']} s of maintenance instead of {end - start}"

    incidents = scene.mesh.api(f"incidents?monitor={monitor_of(scene)}&kind=availability&severity=critical")
    if (count := len(incidents["incidents"])) != len(unplanned):
        yield f"{count} critical incidents instead of {len(unplanned)}"
    if (count := len({message.incident["id"] for message in scene.messages()})) != min(len(unplanned), 1):
        yield f"messages about {count} incidents"


def is_created_again(scene: Scene) -> Faults:
    break_server(scene, (20, 80))
    scene.at(150)
    monitor = monitor_of(scene)
    yield from expect_status(scene.cli("monitor", "delete", monitor, "--yes"), 0)
    regions = "--regions=" + ",".join(agent.region for agent in scene.story.agents)
    scene.cli("monitor", "add", scene.monitors[monitor], "--name", monitor, f"--interval={INTERVAL}s", regions)
    yield from expect_outages(scene, read_report(scene), [(20, 80)])


def changes_leader(scene: Scene) -> Faults:
    scene.at(10)
    scene.fail()
    scene.at(45)
    first = scene.mesh.leader()
    scene.mesh.kill_coordinator(first)
    scene.at(100)
    scene.repair()

    scene.at(140)
    scene.mesh.kill_coordinator(1 - first)
    break_server(scene, (160, 200))
    scene.at(220)
    scene.mesh.start_coordinator(first)

    report = read_report(scene)
    yield from expect_outages(scene, report, [(10, 100), (160, 200)])
    yield from expect_observed(report)


STORIES = [
    Story(
        "stop-outages",
        "Two outages pass while the coordinator is stopped. The record has both, and one message reports them.",
        partial(stops, outages=[(80, 130), (170, 210)]),
        TWO,
        monitor=FAST,
        setup=Setup.STOPPING,
    ),
    Story(
        "stop-healthy",
        "A server works while the coordinator is stopped. That time is uptime, and nobody gets a message.",
        partial(stops, outages=[]),
        TWO,
        monitor=FAST,
        setup=Setup.STOPPING,
    ),
    Story(
        "stop-planned",
        "A server is down within maintenance that passes during the stop. That is no outage.",
        partial(stops, outages=[(100, 140)], maintenance=(90, 150)),
        OTHER_TWO,
        monitor=FAST,
        setup=Setup.STOPPING,
    ),
    Story(
        "stop-unplanned",
        "Maintenance ends during the stop, and the server fails later. The maintenance does not hide that.",
        partial(stops, outages=[(130, 190)], maintenance=(40, 90)),
        OTHER_TWO,
        monitor=FAST,
        setup=Setup.STOPPING,
    ),
    Story(
        "created-again",
        "After an outage, the monitor is deleted and created again. The report keeps the outage.",
        is_created_again,
        TWO,
        monitor=FAST,
    ),
    Story(
        "new-leader",
        "On PostgreSQL, the leader dies in one outage, and another passes without any replica. The report has both.",
        changes_leader,
        TWO,
        monitor=FAST,
        setup=Setup.CLUSTER,
    ),
]
