"""A PostgreSQL server for the stories that need a cluster. It ends with the namespace."""

import shutil
import subprocess
from pathlib import Path

DATA = Path("/run/postgresql-data")


def start_database() -> str:
    """Starts Debian's server on loopback, and returns its URL."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    DATA.mkdir()
    shutil.chown(DATA, "postgres")

    settings = f"-c listen_addresses=127.0.0.1 -c unix_socket_directories={DATA}"
    commands = (
        [str(programs / "initdb"), "--pgdata", str(DATA), "--auth", "trust", "--encoding", "UTF8"],
        [str(programs / "pg_ctl"), "start", "--pgdata", str(DATA), "--log", str(DATA / "log"), "--options", settings],
    )
    for command in commands:
        subprocess.run(command, user="postgres", cwd=DATA, stdout=subprocess.DEVNULL, check=True)
    return "postgres://postgres@127.0.0.1/postgres"
