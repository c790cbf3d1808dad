#!/usr/bin/env -S python3 -B
"""Plays the same stories with two builds at the same time, and prints the results side by side.

Exits with 1 if the checkout gets a story wrong, or if a story could not be judged for it. Needs root.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from mesh import PROGRAMS
from report import print_report
from result import Result
from stories import TOPICS
from story import Story
from waves import plan_waves

# `play.py` is the first process of its PID namespace, so everything that it starts ends with it.
ISOLATE = "setpriv --pdeathsig KILL unshare --net --mount --pid --fork --mount-proc --kill-child"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=Path, nargs="?", help="the directory with the last release's programs")
    parser.add_argument("checkout", type=Path, help="the directory with the programs to judge")
    parser.add_argument("-f", "--filter", default="", help="play the stories whose TOPIC/NAME has one of these words")
    parser.add_argument("-v", "--verbose", action="store_true", help="print each story's messages and verdicts")
    parser.add_argument("--logs", type=Path, help="keep the logs and the data in this new directory")
    return parser.parse_args()


def select(pattern: str) -> list[Story]:
    words = pattern.replace(",", " ").split()
    paths = {f"{topic}/{story.name}": story for topic, stories in TOPICS.items() for story in stories}
    for word in words:
        if not any(word in path for path in paths):
            sys.exit(f'filter: no story matches "{word}"; the stories are:\n  ' + "\n  ".join(paths))

    return [story for path, story in paths.items() if not words or any(word in path for word in words)]


def check_requirements(builds: Mapping[str, Path], logs: Path | None) -> None:
    if os.geteuid() != 0:
        sys.exit("the comparison needs root, because it creates network namespaces; run it with sudo")
    if not Path("/dev/net/tun").exists():
        sys.exit("/dev/net/tun was not found; load the tun module, or pass the device to the container")
    if logs and logs.exists():
        sys.exit(f"--logs {logs}: already exists; name a new directory")

    for build, binaries in builds.items():
        for program in PROGRAMS:
            if not (binaries / program).is_file():
                sys.exit(f"{build}: {program} was not found in {binaries}; name the directory that `make where` prints")


def start(binaries: Path, directory: Path, stories: Sequence[Story]) -> subprocess.Popen[bytes]:
    script = Path(__file__).resolve().with_name("play.py")
    command = [*ISOLATE.split(), sys.executable, "-B", str(script), str(binaries.resolve()), str(directory.resolve())]
    # The user's proxies and Parallax settings must not reach the programs.
    environment = {"PATH": os.environ["PATH"] + ":/usr/sbin:/sbin", "HOME": "/run", "TMPDIR": "/run"}

    return subprocess.Popen(
        command + [story.name for story in stories],
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )


def play_wave(builds: Mapping[str, Path], stories: Sequence[Story], directory: Path) -> dict[str, dict[str, Result]]:
    """Returns each build's results by story."""
    players = {}
    try:
        for build, binaries in builds.items():
            players[build] = start(binaries, directory / build, stories)

        results = {}
        for build, player in players.items():
            output, _ = player.communicate()
            if player.returncode:
                sys.exit(f"{build}: the stories could not be played; see the error above")
            results[build] = {name: Result(**fields) for name, fields in json.loads(output).items()}
        return results
    finally:
        for player in players.values():
            player.kill()
            player.wait()


def play(builds: Mapping[str, Path], stories: Sequence[Story], logs: Path | None) -> dict[str, dict[str, Result]]:
    """Returns each build's results by story."""
    waves = plan_waves(stories)
    results: dict[str, dict[str, Result]] = {build: {} for build in builds}
    # Each build has its own /run in memory.
    directory = logs or Path("/run")

    for number, wave in enumerate(waves, 1):
        print(f"Wave {number} of {len(waves)}, stories: {len(wave)}", file=sys.stderr)
        for build, by_story in play_wave(builds, wave, directory / f"wave-{number}").items():
            results[build] |= by_story
    return results


def main() -> int:
    arguments = parse_arguments()
    builds = {"release": arguments.release} if arguments.release else {}
    builds["checkout"] = arguments.checkout
    stories = select(arguments.filter)
    check_requirements(builds, arguments.logs)

    print("A wave takes up to 12 minutes, or 19 with the topic slowness.", file=sys.stderr)
    results = play(builds, stories, arguments.logs)
    print_report(stories, results, arguments.verbose)

    # A fault of the release may keep a story from reaching its end, so only the checkout counts.
    return int(any(result.judgement != "right" for result in results["checkout"].values()))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
