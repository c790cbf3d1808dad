"""One build's coordinator and agents, which are used only through their commands and the API."""

import json
import os
import secrets
import subprocess
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Sequence
from enum import Enum, auto
from functools import partial
from pathlib import Path

from agents import Agent
from mocks.receiver import Delivery, Receiver
from mocks.web import CA_FILE, Handler, Json, Listener, certificate, create_ca
from network import CANARIES, COORDINATOR, RECEIVER, RESOLVER, Network
from postgresql import start_database
from resolver import Resolver

PROGRAMS = ("parallax", "parallax-agent", "parallax-coordinator")
API_PORT = 7080
KEY_FILE = Path("data/admin.key")
START_TIMEOUT = 90
NETWORK_OPTIONS = " ".join(
    [f"--allow 10.0.0.0/8 --allow fd60::/16 --extra-roots {CA_FILE}", *(f"--canaries {host}:443" for host in CANARIES)]
)


class Setup(Enum):
    # One coordinator, which no story disturbs.
    RUNNING = auto()
    # One coordinator, which all stories stop for the same time.
    STOPPING = auto()
    # Two replicas on PostgreSQL.
    CLUSTER = auto()


class Mesh:
    """Keeps its state and logs in the working directory."""

    def __init__(self, binaries: Path, agents: Sequence[Agent], setup: Setup) -> None:
        self.network = Network(agents)
        self.resolver = Resolver(self.network)
        self.deliveries: list[Delivery] = []
        self._binaries = binaries
        self._agents = agents
        self._setup = setup
        self._store_options = "--data-dir data"
        # The numbers of the coordinators that run. The first answers the stories' requests.
        self._coordinators: list[int] = []
        self._coordinators_lock = threading.Lock()
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._browser: urllib.request.OpenerDirector | None = None
        self._browser_lock = threading.Lock()

        create_ca()
        tls = certificate(list(CANARIES))
        for address in CANARIES.values():
            Listener(address, Handler, tls)
        Listener(RECEIVER, partial(Receiver, self.deliveries), None)

    def start(self) -> None:
        if self._setup is Setup.CLUSTER:
            self._prepare_cluster()
            self.start_coordinator(1)
        self.start_coordinator()

        for agent in self._agents:
            token = self.cli(f"token create --region {agent.region} --provider {agent.provider} --agent {agent.name}")
            Path(f"{agent.name}.token").write_text(token)
            self.start_agent(agent)
        self._wait_for("the agents", lambda: self._connected_agents() == len(self._agents))

    def start_coordinator(self, number: int = 0) -> None:
        """Starts a coordinator, unless it runs. Only a cluster has another number than 0."""
        with self._coordinators_lock:
            if number in self._coordinators:
                return
            grpc = f"{COORDINATOR}:{7443 + 10 * number}"
            options = f"--grpc-listen {grpc} --endpoint {grpc} --http-listen 127.0.0.1:{API_PORT + number}"
            if self._setup is Setup.CLUSTER:
                address = f"127.0.0.1:{7445 + 10 * number}"
                options += f" --cluster-listen {address} --cluster-advertise {address}"
            options += f" {self._store_options} {NETWORK_OPTIONS}"
            self._spawn(f"coordinator-{number}", [self._binaries / "parallax-coordinator", *options.split()])
            self._coordinators.insert(0, number)
            self._wait_for("the coordinator", lambda: self.try_cli("agents").returncode == 0)

    def kill_coordinator(self, number: int = 0) -> None:
        """Kills a coordinator, unless it has stopped."""
        with self._coordinators_lock:
            if number in self._coordinators:
                self._coordinators.remove(number)
                process = self._processes.pop(f"coordinator-{number}")
                process.kill()
                process.wait()

    def leader(self) -> int:
        """Returns the number of a cluster's leader."""
        for number in self._coordinators:
            with urllib.request.urlopen(f"http://127.0.0.1:{API_PORT + number}/health/replica", timeout=45) as reply:
                if json.load(reply)["is_leader"]:
                    return number
        raise RuntimeError("the cluster has no leader")

    def start_agent(self, agent: Agent, clock_offset: str | None = None) -> None:
        """Starts an agent. `clock_offset` moves its wall clock, in the notation of faketime, such as `-3h`."""
        name = agent.name
        options = f"--state-dir {name}.state --token-file {name}.token --resolver {RESOLVER}:53 --no-peers"
        program = self._binaries / "parallax-agent"
        command: list[str | Path] = ["ip", "netns", "exec", name]
        if clock_offset:
            # The program `faketime` would fork, so that signals would miss the agent.
            library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
            command += ["env", f"LD_PRELOAD={library}", f"FAKETIME={clock_offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
        self._spawn(name, [*command, program, *options.split(), *NETWORK_OPTIONS.split()])

    def kill_agent(self, agent: Agent) -> None:
        process = self._processes.pop(agent.name)
        process.kill()
        process.wait()

    def signal_agent(self, agent: Agent, signal: int) -> None:
        self._processes[agent.name].send_signal(signal)

    def api(self, path: str, body: Json | None = None) -> Json:
        """Sends a GET request, or with a body a POST request."""
        headers = {"Authorization": f"Bearer {KEY_FILE.read_text().strip()}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self._api}/api/v1/{path}", data, headers)
        with urllib.request.urlopen(request, timeout=45) as reply:
            answer: Json = json.loads(reply.read() or "{}")
        return answer

    def page(self, path: str) -> str:
        """Returns a page of the web UI."""
        with self._browser_lock:
            if not self._browser:
                browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
                form = urllib.parse.urlencode({"key": KEY_FILE.read_text().strip()})
                browser.open(f"{self._api}/ui/login", form.encode(), timeout=45).close()
                self._browser = browser

            with self._browser.open(f"{self._api}{path}", timeout=45) as reply:
                html: str = reply.read().decode()
        return html

    def try_cli(self, *arguments: str, timeout: float = 120) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"PARALLAX_API": self._api, "PARALLAX_API_KEY_FILE": str(KEY_FILE)}
        command = [str(self._binaries / "parallax"), *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=timeout, env=environment, check=False)

    def cli(self, words: str) -> str:
        """Runs a command that must succeed, and returns its output."""
        done = self.try_cli(*words.split())
        if done.returncode:
            raise RuntimeError(f"parallax {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def check_processes(self) -> None:
        """Raises an error if a program has exited, because its silence would look like a right result."""
        for name, process in list(self._processes.items()):
            if process.poll() is not None and self._processes.get(name) is process:
                raise RuntimeError(f"{name} has exited: {Path(f'{name}.log').read_text()[-1000:]}")

    @property
    def _api(self) -> str:
        return f"http://127.0.0.1:{API_PORT + self._coordinators[0]}"

    def _prepare_cluster(self) -> None:
        KEY_FILE.parent.mkdir()
        files = {
            "database-url-file": (Path("database.url"), start_database()),
            "secrets-key-file": (Path("secrets.key"), secrets.token_hex(32)),
            "admin-key-file": (KEY_FILE, f"plxk_file_{secrets.token_hex(32)}"),
        }
        for path, text in files.values():
            path.touch(0o600)
            path.write_text(text)
        self._store_options = " ".join(f"--{option} {path}" for option, (path, _) in files.items())

    def _connected_agents(self) -> int:
        return sum(agent["connected"] for agent in self.api("agents")["agents"])

    def _spawn(self, name: str, command: Sequence[str | Path]) -> None:
        # Linux shares a busy CPU between sessions. In one session, the whole mesh would stall together.
        with open(f"{name}.log", "ab") as log:
            self._processes[name] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def _wait_for(self, what: str, is_ready: Callable[[], bool]) -> None:
        deadline = time.monotonic() + START_TIMEOUT
        while not is_ready():
            self.check_processes()
            if time.monotonic() > deadline:
                raise TimeoutError(f"{what} did not start within {START_TIMEOUT} s")
            time.sleep(0.5)
