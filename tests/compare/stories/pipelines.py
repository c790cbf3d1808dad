"""A pipeline runs `verify` without options that make it safe."""

import threading
import time

from agents import OTHER_TWO, TWO
from mocks.web import CA_FILE
from scene import Scene
from steps import expect_status
from story import Faults, Story


def verify(scene: Scene, url: str, *options: str) -> Faults:
    """Verifies `url` for the monitor of the server `public`."""
    scene.at(10)
    command = ("verify", url, "--ca-file", CA_FILE, "--monitor", f"{scene.story.name}-public", *options)
    done = scene.mesh.try_cli(*command)
    scene.exit_statuses.append(done.returncode)
    yield from expect_status(done.returncode, 0)


def expect_page_for(scene: Scene, server: str) -> Faults:
    scene.at(60)
    scene.fail(server)
    monitor = f"{scene.story.name}-public"
    if not scene.wait(lambda: any(monitor in page.incident["monitors"] for page in scene.pages())):
        yield f"no page for {monitor} when the server {server} fails"


def verifies_idle_pool(scene: Scene) -> Faults:
    yield from verify(scene, scene.host.urls["other"])
    yield from expect_page_for(scene, "public")


def server_moves(scene: Scene) -> Faults:
    url = scene.host.urls["other"]
    scene.mesh.cli(f"monitor pause {scene.story.name}-other")
    yield from verify(scene, url, "--monitor-url", url)
    yield from expect_page_for(scene, "other")


def verify_alone(scene: Scene) -> int:
    done = scene.mesh.try_cli("verify", scene.host.urls["mcp"], "--ca-file", CA_FILE, "--wait", "30s")
    scene.exit_statuses.append(done.returncode)
    return done.returncode


def is_flaky(scene: Scene) -> Faults:
    def flap() -> None:
        for _ in range(8):
            time.sleep(5)
            scene.fail()
            time.sleep(3)
            scene.repair()

    scene.at(10)
    threading.Thread(target=flap, daemon=True).start()
    yield from expect_status(verify_alone(scene), 1)


def starts_late(scene: Scene) -> Faults:
    scene.at(10)
    scene.fail()
    threading.Timer(25, scene.repair).start()
    yield from expect_status(verify_alone(scene), 0)


STORIES = [
    Story("flaky-release", "A release fails for 3 s of every 8. `verify` exits with 1.", is_flaky),
    Story("late-release", "A release starts to work just before `--wait` ends. `verify` exits with 0.", starts_late),
    Story(
        "idle-pool",
        "`verify` probes the idle pool. The monitor stays on the public URL, and pages when that fails.",
        verifies_idle_pool,
        TWO,
        servers=("public", "other"),
    ),
    Story(
        "server-moves",
        "`verify --monitor-url` follows a server that has moved. The monitor pages when the new URL fails.",
        server_moves,
        OTHER_TWO,
        servers=("public", "other"),
    ),
]
