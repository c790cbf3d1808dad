"""Plays stories with one build, and prints their results as JSON. `compare.py` runs this in new namespaces.

Usage: play.py BINARIES DIRECTORY STORY...
"""

import json
import os
import shutil
import sys
import threading
import time
from dataclasses import asdict
from pathlib import Path

from mesh import PROGRAMS, Mesh
from network import run
from result import Result
from scene import END, WARM_UP, NotJudged, Scene
from stories import STORIES

# A story that has not ended this long after its end is not judged.
GRACE = 180


def deadline(scene: Scene) -> int:
    return max(END, scene.story.end) + GRACE


def apply_resources(mesh: Mesh, scenes: list[Scene]) -> None:
    resources: dict[str, dict[str, object]] = {}
    for scene in scenes:
        for kind, named in scene.resources().items():
            resources.setdefault(kind, {}).update(named)

    if resources:
        Path("resources.json").write_text(json.dumps(resources))
        mesh.cli("apply -f resources.json")


def check_channel(scene: Scene) -> None:
    """Sends a test message, because silence means something only if the channel works."""
    name = scene.story.name
    scene.mesh.api(f"channels/{name}/test", {})
    scene.require("test message", lambda: any(delivery.path == f"/{name}" for delivery in scene.mesh.deliveries))


def measure(scene: Scene, result: Result) -> None:
    messages = scene.messages()
    pages = scene.pages()
    result.pages = len(pages)
    result.warnings = len(scene.warnings())
    result.messages = len(messages)
    result.downtime_seconds = scene.downtime()
    result.exit_statuses = scene.exit_statuses

    began = scene.first_failure() or scene.failed_at
    if pages and began is not None:
        result.seconds_to_page = round(pages[0].at - began)
    resolutions = scene.resolutions()
    if resolutions and scene.repaired_at is not None:
        result.seconds_to_resolution = round(resolutions[0].at - scene.repaired_at)

    events = [(message.at, str(message)) for message in messages]
    events += [(change.at, f"{change.monitor} is {change.verdict}") for change in scene.transitions()]
    marks = ((began, "the fault begins"), (scene.repaired_at, "the fault is repaired"))
    events += [(at, text) for at, text in marks if at is not None]
    events += scene.notes
    result.timeline = [f"{at:4.0f} s  {text}" for at, text in sorted(events)]


def play(scene: Scene, results: dict[str, Result]) -> None:
    result = Result()
    # An error in one story must not end the others.
    try:
        try:
            if scene.monitors:
                check_channel(scene)
            for fault in scene.story.play(scene):
                result.faults.append(fault)
        finally:
            scene.mesh.check_processes()
            measure(scene, result)
    except NotJudged as error:
        result.error = str(error)
    except Exception as error:  # noqa: BLE001
        result.error = repr(error)

    results[scene.story.name] = result
    # A lasting fault would keep the agents busy with confirmations.
    scene.repair()


def main(binaries: str, directory: str, *names: str) -> None:
    if os.getpid() != 1:
        sys.exit("play.py changes mounts and routes, so it needs its own namespaces; run compare.py")

    # A build that runs meanwhile must not replace the programs.
    run("mount --no-mtab -t tmpfs compare /run")
    copies = Path("/run/bin")
    copies.mkdir()
    for program in PROGRAMS:
        shutil.copy(Path(binaries, program), copies)
    os.makedirs(directory)
    os.chdir(directory)

    stories = [story for story in STORIES if story.name in names]
    mesh = Mesh(copies, list(dict.fromkeys(agent for story in stories for agent in story.agents)), stories[0].setup)
    scenes = [Scene(story, number, mesh) for number, story in enumerate(stories, 1)]
    mesh.start()
    apply_resources(mesh, scenes)

    zero = time.monotonic() + WARM_UP
    results = {scene.story.name: Result(error=f"the story did not end within {deadline(scene)} s") for scene in scenes}
    threads = []
    for scene in scenes:
        scene.zero = zero
        threads.append(threading.Thread(target=play, args=(scene, results), daemon=True))
        threads[-1].start()
    for scene, thread in zip(scenes, threads, strict=True):
        thread.join(max(0, deadline(scene) - scene.now()))

    print(json.dumps({name: asdict(result) for name, result in results.items()}), flush=True)
    # The kernel ends all other processes of the namespace with this one.
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])
