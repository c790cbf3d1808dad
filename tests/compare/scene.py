"""What a story can do and observe. Times are seconds after the warm-up."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import TypeVar

from host import Host
from mesh import Mesh
from mocks.mcp import Server
from mocks.web import CA_FILE, Json
from network import RECEIVER
from story import Story

# The monitors exist for this long before the stories begin.
WARM_UP = 75
# Stories that expect silence last until then.
END = 440
WAIT_TIMEOUT = 90

T = TypeVar("T")


class NotJudged(Exception):
    """The conditions of a story were not met."""


@dataclass(frozen=True)
class Message:
    at: float
    change: str  # Such as `opened` or `resolved`.
    incident: Json

    def __str__(self) -> str:
        return f'{self.incident["severity"]} "{self.incident["title"]}" {self.change} at {self.at:.0f} s'


@dataclass(frozen=True, order=True)
class Transition:
    at: float
    monitor: str
    verdict: str


class Scene:
    def __init__(self, story: Story, number: int, mesh: Mesh) -> None:
        self.story = story
        self.mesh = mesh
        self.network = mesh.network
        self.host = Host(story, number, mesh.resolver)
        self.servers = self.host.servers
        self.monitors = {f"{story.name}-{name}": url for name, url in self.host.urls.items() if story.agents}

        self.zero = 0.0  # The `time.monotonic()` at which the warm-up ends.
        self.failed_at: float | None = None
        self.repaired_at: float | None = None
        self.exit_statuses: list[int] = []
        # Further lines of the timeline, with their times.
        self.notes: list[tuple[float, str]] = []

    @property
    def server(self) -> Server:
        """The first server, which is usually the only one."""
        return self.servers[self.story.servers[0]]

    def resources(self) -> dict[str, Json]:
        """Returns the story's part of the file for `parallax apply`."""
        if not self.monitors:
            return {}

        name = self.story.name
        settings = {"interval": "30s", "regions": [agent.region for agent in self.story.agents]} | self.story.monitor
        channels = {name: {"type": "webhook", "url": f"http://{RECEIVER}/{name}"}}
        if self.story.has_pagerduty:
            base_url = f"http://{RECEIVER}/{name}"
            channels[f"{name}-pagerduty"] = {"type": "pagerduty", "routing_key": "0" * 32, "base_url": base_url}

        route = {"match": {"monitors": list(self.monitors)}, "channels": list(channels)}
        return {
            "monitors": {monitor: {"url": url} | settings for monitor, url in self.monitors.items()},
            "channels": channels,
            "routes": {name: route} if self.story.has_route else {},
        }

    # Time

    def now(self) -> float:
        return time.monotonic() - self.zero

    def at(self, second: float) -> None:
        time.sleep(max(0, second - self.now()))

    def wait(self, find: Callable[[], T], seconds: float = WAIT_TIMEOUT) -> T:
        """Returns the first true value of `find`, or its last value after `seconds`."""
        deadline = self.now() + seconds
        while not (found := find()) and self.now() < deadline:
            time.sleep(1)
        return found

    def require(self, what: str, find: Callable[[], T | None], seconds: float = WAIT_TIMEOUT) -> T:
        """Waits for something without which the story cannot be judged."""
        if not (found := self.wait(find, seconds)):
            raise NotJudged(f"no {what} within {seconds} s")
        return found

    # Actions

    def mark_fault(self) -> None:
        """Records the start of the story's first fault, from which the page is timed."""
        if self.failed_at is None:
            self.failed_at = self.now()

    def fail(self, *names: str, status: int = 502) -> None:
        """Makes the named servers, or all, answer with an HTTP error."""
        self.mark_fault()
        for name in names or self.servers:
            self.servers[name].error = status

    def repair(self) -> None:
        """Ends the servers' errors. The resolution is timed from the first repair."""
        if self.repaired_at is None:
            self.repaired_at = self.now()
        for server in self.servers.values():
            server.repair()

    def cli(self, *arguments: str) -> int:
        """Runs `parallax`, and records and returns its exit status."""
        status = self.mesh.try_cli(*arguments).returncode
        self.exit_statuses.append(status)
        return status

    def probe(self, *options: str) -> int:
        return self.cli("probe", self.host.urls[self.story.servers[0]], "--ca-file", CA_FILE, "--quiet", *options)

    # Observations

    def first_failure(self) -> float | None:
        """Returns when a server first failed a request."""
        times = (server.first_failure for server in self.servers.values())
        return min((at - self.zero for at in times if at), default=None)

    def messages(self) -> list[Message]:
        found = []
        for delivery in self.mesh.deliveries:
            if delivery.path == f"/{self.story.name}":
                subject, _, change = delivery.body["type"].partition(".")
                if subject == "incident" and self._is_own(delivery.body["data"]):
                    found.append(Message(delivery.at - self.zero, change, delivery.body["data"]))
        return found

    def pages(self) -> list[Message]:
        return self._alerts("critical")

    def warnings(self) -> list[Message]:
        return self._alerts("warning")

    def resolutions(self) -> list[Message]:
        return [message for message in self.messages() if message.change == "resolved"]

    def pagerduty_events(self) -> list[Json]:
        path = f"/{self.story.name}/v2/enqueue"
        return [delivery.body for delivery in self.mesh.deliveries if delivery.path == path]

    def transitions(self) -> list[Transition]:
        wall_zero = time.time() - self.now()
        return sorted(
            Transition(datetime.fromisoformat(found["at"]).timestamp() - wall_zero, monitor, found["verdict"])
            for monitor in self.monitors
            for found in self.mesh.api(f"monitors/{monitor}/transitions?limit=200")["transitions"]
        )

    def all_are(self, verdict: str) -> bool:
        return all(self.mesh.api(f"monitors/{monitor}/status")["verdict"] == verdict for monitor in self.monitors)

    def downtime(self) -> int:
        """Returns the seconds of whole and partial outages, summed over the monitors."""
        reports = [self.mesh.api(f"report?monitor={monitor}")["monitors"][0] for monitor in self.monitors]
        return sum(report["outage_seconds"] + report["partial_outage_seconds"] for report in reports)

    def _is_own(self, incident: Json) -> bool:
        """Without routes, the webhook also receives the incidents of other stories."""
        return self.story.has_route or any(monitor in self.monitors for monitor in incident["monitors"])

    def _alerts(self, severity: str) -> list[Message]:
        """Returns the first message of each alert."""
        first: dict[str, Message] = {}
        for message in self.messages():
            if message.change != "resolved" and message.incident["severity"] == severity:
                first.setdefault(message.incident["alert_key"], message)
        return list(first.values())
