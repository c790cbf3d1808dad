"""Deploy gates over a series of releases, and while two releases share the traffic."""

import json
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from agents import Agent
from mocks.mcp import Server, tool
from mocks.web import CA_FILE, Json
from scene import NotJudged, Scene
from story import Faults, Play, Story

# Gates probe often, so these stories have agents of their own.
AGENTS = (Agent("rowan", 0), Agent("yew", 0))

PROMOTE = 0
ROLLBACK = 1
INCONCLUSIVE = 8

# The seconds that a tool call takes. A busy machine does not move either across the gate's limit.
FAST = 0.2
SLOW = 0.9

WARM_UP = 4
OBSERVATION = 30
TIMEOUT = 200
GATE = {
    "interval": "1s",
    "warmup": f"{WARM_UP}s",
    "for": f"{OBSERVATION}s",
    "timeout": f"{TIMEOUT}s",
    "p95_factor": 2.3,
    "error_rate": {"acceptable": 0.03, "limit": 0.2},
}
# A latency baseline needs 30 probes from each agent, which a gate of this length supplies.
BASELINE = "--for 45s"
DEFAULT_ERROR_RATES = "--error-rate 1% --error-limit 5%"

TOOLS = ("search", "fetch", "beta_rank")


@dataclass(frozen=True)
class Job:
    """One run of a command that waits for a gate."""

    status: int
    seconds: float
    gate: Json

    def expect(self, status: int, what: str) -> Faults:
        if self.status != status:
            yield f"{what} exited with {self.status} instead of {status}: {self.gate['why']}"

    def require(self, status: int, what: str) -> None:
        """Ends the story if a step that only prepares it has another result."""
        for fault in self.expect(status, what):
            raise NotJudged(fault)


def release(version: str, tools: Sequence[str] = TOOLS, seconds: float = FAST) -> Server:
    """Returns a pool that speaks both eras."""
    listed = [tool(name) for name in tools]
    return Server(
        version=version,
        tools=listed,
        legacy_tools=listed,
        latency=lambda _client, step: seconds if step == "search" else 0,
    )


def monitor(scene: Scene) -> str:
    return next(iter(scene.monitors))


def serve(scene: Scene, pool: Server) -> None:
    scene.server.pools = [(pool, 1)]


def split(scene: Scene, old: Server, new: Server, share: float) -> None:
    """Sends `share` of the requests to `new`."""
    scene.server.pools = [(old, 1 - share), (new, share)]


def start_rollout(scene: Scene, old: Server, new: Server, seconds: float) -> None:
    """Replaces `old` in four steps, in the background."""
    for step, share in enumerate((0.25, 0.5, 0.75, 1)):
        threading.Timer(seconds * step / 3, split, (scene, old, new, share)).start()


def run_job(scene: Scene, command: str) -> Job:
    start = scene.now()
    done = scene.mesh.try_cli(*command.split(), "--gate", "-o", "json", timeout=TIMEOUT + 60)
    seconds = scene.now() - start
    scene.exit_statuses.append(done.returncode)

    output = json.loads(done.stdout or "{}")
    gate = output["gates"][0] if output.get("gates") else output.get("gate")
    if not gate:
        raise NotJudged(f"parallax {command} ran no gate: {output.get('message', done.stderr)}")
    scene.notes.append((scene.now(), f"{gate['version']}: exit {done.returncode} after {seconds:.0f} s: {gate['why']}"))
    return Job(done.returncode, seconds, gate)


def deploy(scene: Scene, version: str, options: str = "") -> Job:
    return run_job(scene, f"deploy create {monitor(scene)} --version {version} {options}")


def promote_first_release(scene: Scene, options: str = "") -> None:
    scene.require("first probes", lambda: scene.all_are("up"))
    deploy(scene, "1.0", options).require(PROMOTE, "the first release")


def retries_slow_release(scene: Scene) -> Faults:
    promote_first_release(scene, BASELINE)
    serve(scene, release("1.1", seconds=SLOW))
    deploy(scene, "1.1").require(ROLLBACK, "the slow release")

    # The release stays until its probes would set the p95 of all recent ones.
    scene.at(scene.now() + 45)
    retry = deploy(scene, "1.1")
    yield from retry.expect(ROLLBACK, "the retry")

    scene.mesh.cli(f"gate override {retry.gate['id']} promote --reason expected")
    yield from deploy(scene, "1.1").expect(PROMOTE, "the retry after the override")
    serve(scene, release("1.2", seconds=SLOW))
    yield from deploy(scene, "1.2").expect(PROMOTE, "the next release, which is as slow,")


def retries_removed_tool(scene: Scene) -> Faults:
    promote_first_release(scene)
    serve(scene, release("1.1", ("search", "beta_rank")))
    deploy(scene, "1.1").require(ROLLBACK, "the release without the tool")

    scene.at(scene.now() + 15)
    retry = deploy(scene, "1.1")
    yield from retry.expect(ROLLBACK, "the retry")
    if retry.status == ROLLBACK and "fetch" not in retry.gate["why"]:
        yield f"the rollback does not name the tool: {retry.gate['why']}"

    scene.mesh.cli(f"contract approve {monitor(scene)}")
    yield from deploy(scene, "1.1").expect(PROMOTE, "the retry after the approval")


def verifies_after_long_rollout(scene: Scene) -> Faults:
    promote_first_release(scene, BASELINE)
    start_rollout(scene, release("1.0"), release("1.1", seconds=SLOW), 45)
    scene.at(scene.now() + 90)

    url = scene.monitors[monitor(scene)]
    command = f"verify {url} --ca-file {CA_FILE} --monitor {monitor(scene)} --no-register --version 1.1"
    yield from run_job(scene, command).expect(ROLLBACK, "the slow release")


def rolls_back_gradually(scene: Scene) -> Faults:
    promote_first_release(scene, BASELINE)
    slow = release("1.1", seconds=SLOW)
    serve(scene, slow)
    deploy(scene, "1.1").require(ROLLBACK, "the slow release")

    start_rollout(scene, slow, release("1.0"), 45)
    yield from deploy(scene, "1.0", "--kind rollback").expect(PROMOTE, "the rollback")


def fixes_outage(scene: Scene) -> Faults:
    promote_first_release(scene)
    scene.fail()
    scene.require("page", scene.pages)

    serve(scene, release("1.1"))
    threading.Timer(WARM_UP + 15, scene.repair).start()
    yield from deploy(scene, "1.1", DEFAULT_ERROR_RATES).expect(PROMOTE, "the fix")


def adds_tool(scene: Scene, *, server_version: str) -> Faults:
    promote_first_release(scene)
    start_rollout(scene, release("1.0"), release(server_version, (*TOOLS, "count")), 90)
    yield from deploy(scene, "1.1", "--for 100s").expect(PROMOTE, "the release")

    # The new tool is drift, which warns.
    yield from (str(message) for message in scene.messages() if message.incident["kind"] != "contract")


def splits_eras(scene: Scene) -> Faults:
    promote_first_release(scene)
    faulty = release("1.1", (*TOOLS, "count"))
    faulty.legacy_tools = [tool(name) for name in TOOLS]
    serve(scene, faulty)
    yield from deploy(scene, "1.1").expect(ROLLBACK, "the release")


def shifts_traffic(scene: Scene) -> Faults:
    promote_first_release(scene, BASELINE)
    split(scene, release("1.0"), release("1.1"), 0.25)
    deploy(scene, "1.1", "--revision 9f8d111").require(PROMOTE, "the first step")

    split(scene, release("1.0"), release("1.1", seconds=SLOW), 0.5)
    yield from deploy(scene, "1.1", "--revision 9f8d111").expect(ROLLBACK, "the second step")


def hangs(scene: Scene) -> Faults:
    promote_first_release(scene)
    serve(scene, release("1.1", seconds=600))
    yield from deploy(scene, "1.1").expect(ROLLBACK, "the release")


def begins_before_marker(scene: Scene, *, version: str, status: int) -> Faults:
    """The slow release keeps the version 1.0. The deployed one reports `version`."""
    promote_first_release(scene, BASELINE)
    serve(scene, release("1.0", seconds=SLOW))
    scene.at(scene.now() + 60)
    serve(scene, release(version, seconds=SLOW))
    yield from deploy(scene, "1.1").expect(status, "the release")


def fails_in_one_region(scene: Scene, *, is_answered: bool) -> Faults:
    promote_first_release(scene)
    pool = release("1.1")

    def is_affected(client: str) -> bool:
        return scene.network.agent_at(client) == AGENTS[0]

    if is_answered:
        scene.server.error, scene.server.gets_error = 500, is_affected
    else:
        pool.latency = lambda client, step: 600 if is_affected(client) and step == "tools/list" else 0
    serve(scene, pool)
    yield from deploy(scene, "1.1", "--timeout 90s").expect(ROLLBACK if is_answered else INCONCLUSIVE, "the release")


def never_answers(scene: Scene) -> Faults:
    promote_first_release(scene)
    serve(scene, release("1.1"))
    deploy(scene, "1.1").require(PROMOTE, "the second release")
    yield from deploy(scene, "1.2", "--timeout 120s").expect(INCONCLUSIVE, "the release that never answered")

    serve(scene, release("1.3", ("search",)))
    broken = deploy(scene, "1.3")
    broken.require(ROLLBACK, "the release without two tools")
    if (target := broken.gate["last_promoted_version"]) != "1.1":
        yield f"the rollback's target is {target} instead of 1.1"


def returns_to_drifted_release(scene: Scene) -> Faults:
    promote_first_release(scene)
    accepted = release("1.1", ("search", "fetch"))
    serve(scene, accepted)
    # A release without a gate is accepted.
    scene.mesh.cli(f"deploy create {monitor(scene)} --version 1.1")
    scene.at(scene.now() + 45)

    serve(scene, release("1.2", ("search",)))
    deploy(scene, "1.2").require(ROLLBACK, "the release without a further tool")
    serve(scene, accepted)
    yield from deploy(scene, "1.1", "--kind rollback").expect(PROMOTE, "the rollback")


def removes_ignored_tool(scene: Scene) -> Faults:
    promote_first_release(scene)
    serve(scene, release("1.1", ("search", "fetch")))
    yield from deploy(scene, "1.1").expect(PROMOTE, "the release")


def keeps_version(scene: Scene) -> Faults:
    promote_first_release(scene, BASELINE)
    # The observation time, and not the number of probes, must end this gate.
    job = deploy(scene, "1.1", "--for 90s")
    yield from job.expect(PROMOTE, "the release")
    if not 0 <= job.seconds - (WARM_UP + 90) <= 15:
        yield f"the gate took {job.seconds:.0f} s instead of {WARM_UP + 90} s"
    yield from map(str, scene.messages())


def story(name: str, description: str, play: Play, era: str = "modern", ignore_tools: Sequence[str] = ()) -> Story:
    """With both eras, the request cap doubles the gate's interval, so only the stories about eras use `auto`."""
    settings = {"interval": "10s", "era": era, "calls": [{"name": "search"}], "gate": GATE}
    return Story(
        name,
        description,
        play,
        agents=AGENTS,
        new_server=lambda: Server(pools=[(release("1.0"), 1)]),
        monitor=settings | {"ignore_tools": list(ignore_tools)},
        load=10,
    )


STORIES = [
    story(
        "retry-slow",
        "The job of a rejected slow release runs again. It is rolled back until a person overrides the gate.",
        retries_slow_release,
    ),
    story(
        "retry-removed-tool",
        "The job of a release that removed a tool runs again. It is rolled back until a person approves the change.",
        retries_removed_tool,
    ),
    story(
        "long-rollout",
        "`verify --gate` follows the long rollout of a slow release. It is rolled back.",
        verifies_after_long_rollout,
    ),
    story("gradual-rollback", "A rollback from a slow release takes 45 s. It is promoted.", rolls_back_gradually),
    story("hot-fix", "A fix for an outage serves 15 s after the warm-up. It is promoted.", fixes_outage),
    story(
        "rolling-new-tool",
        "A rolling update adds a tool. It is promoted, without a warning about an era.",
        partial(adds_tool, server_version="1.1"),
        era="auto",
    ),
    story(
        "rolling-same-version",
        "A rolling update adds a tool and keeps the server's version. It is promoted, without a warning about an era.",
        partial(adds_tool, server_version="1.0"),
        era="auto",
    ),
    story("eras-differ", "A release lists its new tool in only one era. It is rolled back.", splits_eras, era="auto"),
    story(
        "second-step",
        "A release becomes slow in the second step of a shift, with the same revision. It is rolled back.",
        shifts_traffic,
    ),
    story(
        "early-release",
        "A slow release begins a minute before its marker, and keeps the version. It is rolled back.",
        partial(begins_before_marker, version="1.0", status=ROLLBACK),
    ),
    story(
        "earlier-slowdown",
        "The server becomes slow a minute before a release that has a new version. That is promoted.",
        partial(begins_before_marker, version="1.1", status=PROMOTE),
    ),
    story(
        "regional-errors",
        "A release answers one of two regions with 500. It is rolled back.",
        partial(fails_in_one_region, is_answered=True),
    ),
    story(
        "regional-silence",
        "One of two agents gets no answer after a release. The gate is inconclusive.",
        partial(fails_in_one_region, is_answered=False),
    ),
    story("hung-release", "The tool of a release hangs. It is rolled back.", hangs),
    story(
        "never-answered",
        "A version never answers, although the earlier ones did. It is inconclusive, and not the target of the next rollback.",
        never_answers,
    ),
    story(
        "rollback-to-drift",
        "A rollback restores an accepted release whose breaking change was never approved. It is promoted.",
        returns_to_drifted_release,
    ),
    story(
        "ignored-tool",
        "A release removes a tool in `ignore_tools`. It is promoted.",
        removes_ignored_tool,
        ignore_tools=["beta_*"],
    ),
    story("sound-release", "A sound release keeps the server's version. It is promoted on time.", keeps_version),
]
