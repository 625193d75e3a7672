# SPDX-License-Identifier: GPL-2.0
"""The kernel memory of an idle vport on a host with many processors, against the release.

The kernel reserves per-CPU memory for each possible processor. So a guest with two processors and
empty sockets for the others has the memory of a large host. processors.guest runs in it."""
import os
import subprocess
import tempfile
from changes import release_build
from frames import progress
from place import BUILD, HERE
from report import release_row

GUEST = HERE + "/../support/qemu/guest.sh"
PROCESSORS = 192


def console_of(builds, vports):
    """Boots the guest, and returns the words of each line that it prints."""
    env = os.environ | {"DFW_BUILD": BUILD}
    subprocess.run([GUEST, "need", "alone"], env=env, check=True)
    with tempfile.TemporaryDirectory() as work:
        with open(work + "/vports", "w", encoding="ascii") as file:
            print(vports, file=file)
        files = ["-f", work + "/vports:/vports"]
        for name, build in builds.items():
            for program in ("dfwd", "dfwctl"):  # -p brings the libraries
                files += ["-p", f"{build}/{program}", "-f", f"{build}/{program}:/{name}/{program}"]
        subprocess.run([GUEST, "image", work + "/image", HERE + "/processors.guest"] + files,
                       env=env, check=True)
        said = subprocess.run(
            [GUEST, "boot", work + "/image", "-smp", f"2,maxcpus={PROCESSORS}", "-m", "1536"],
            env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, errors="replace",
            timeout=1800, check=True).stdout
    if "guest: exit 0" not in said or f"possible 0-{PROCESSORS - 1}" not in said:
        raise RuntimeError("the guest has failed:\n" + said)
    return [line.split() for line in said.splitlines()]


def processors(options):
    progress(f"a guest with {PROCESSORS} possible processors")
    # Percpu grows in steps of about 1 MiB, so few vports would give a coarse figure.
    vports = 40 if options.quick else 120
    builds = {"release": release_build(options), "tree": BUILD}
    kib = {name: {} for name in builds}
    for words in console_of(builds, vports):
        if words[:1] == ["memory"]:
            _, name, when, kind, amount = words
            share = int(amount) / vports
            kib[name][kind] = kib[name].get(kind, 0) + (share if when == "after" else -share)
    for name, kinds in kib.items():
        progress(name + "".join(f"  {kind} {amount:.0f} KiB" for kind, amount in kinds.items()))
    then, now = (sum(kinds.values()) for kinds in kib.values())
    return [release_row(f"idle vport, 200 rules, {PROCESSORS} processors", now, then, "KiB", None)]
