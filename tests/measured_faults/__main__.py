"""Runs one scenario: python -m tests.measured_faults SERVER SCENARIO.  The last line has all figures as JSON.

SERVER is the command of actcd or etcd, or three commands with commas between them, of which the first leads.
Needs root, FUSE, TUN, loop devices, iproute2 and util-linux.  Everything runs in namespaces of its own, with the data
in memory.  KEEP_LOGS=FOLDER saves the members' logs.  PEER_TLS=1 turns on mutual TLS between them.
"""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import traceback
from contextlib import suppress
from pathlib import Path

from tests.measured_faults.cluster import Cluster, now
from tests.measured_faults.machines import enter_namespaces, run
from tests.measured_faults.scenarios import SCENARIOS


async def main(server, name):
    folder = Path(tempfile.mkdtemp(prefix="sick-"))
    began = now()
    code = 1
    cluster = None
    run("mount", "-t", "tmpfs", "-o", "size=8G", "sick", folder)
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, asyncio.current_task().cancel)
    try:
        cluster = Cluster(server.split(","), SCENARIOS[name], folder)
        await cluster.play(SCENARIOS[name])
        figures = {"scenario": name, **cluster.figures, "took_s": now() - began}
        figures = {key: round(value, 2) if isinstance(value, float) else value for key, value in figures.items()}
        for key, value in figures.items():
            print(f"{key:28}", ", ".join(f"{k} {v}" for k, v in value.items()) if isinstance(value, dict) else value)
        print(json.dumps(figures), flush=True)
        code = 0
    except BaseException:  # noqa: BLE001 - hanging disks must be released in any case
        traceback.print_exc()
    clean_up(cluster, name, folder)
    os._exit(code)  # as process 1 of its namespace, this ends all that it has started


def clean_up(cluster, name, folder):
    for member in cluster.members if cluster else ():
        if member.disk:
            with suppress(OSError, ValueError):
                member.disk.set()
            if SCENARIOS[name].volume:
                subprocess.run(["fsfreeze", "-u", member.disk.path], stderr=subprocess.DEVNULL, check=False)
        if member.process:
            member.process.kill()
            member.process.wait()
        if member.disk:
            subprocess.run(["umount", member.disk.path], check=False)
        if keep := os.environ.get("KEEP_LOGS"):
            Path(keep).mkdir(parents=True, exist_ok=True)
            shutil.copy(member.log_path, f"{keep}/{name}-m{member.number}.log")
    run("umount", "--lazy", folder)
    folder.rmdir()


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[2] not in SCENARIOS:
        sys.exit(__doc__ + "".join(f"\n{name:25}{act.__doc__}" for name, act in SCENARIOS.items()))
    enter_namespaces()
    asyncio.run(main(*sys.argv[1:]))
