# SPDX-License-Identifier: GPL-2.0
"""Common code of the hooks for libvirt, Proxmox VE and LXC: a machine runs only when dfw
guards its NICs.

Settings, as KEY=VALUE lines in /etc/default/dfw-hooks:

  UNGUARDED=refuse   a machine with a NIC that no vport guards does not start, and one whose
                     vports cannot be prepared does not migrate; "allow": it does, and the log
                     says so
  ADOPT=yes          make a vport for a NIC that has none; "no": `dfwctl vport add` does it
  PROFILE=           the profile of such a vport ("default")
  STRICT=no          libvirt: "yes": a guest whose flows cannot all come along does not migrate
  INSTANCE=default   the instance of dfw
  DFWCTL=dfwctl
  LOG=/dev/log       the syslog socket

The hooks only report a guest to dfw-follow(8), which decides on its vports. Where a follower is
set up, its own settings hold in place of ADOPT and PROFILE.

An environment variable DFW_HOOK_KEY overrides the file's KEY. `dfwctl vport adopt` passes its
instance this way.
"""

import collections
import contextlib
import json
import logging.handlers
import os
import pathlib
import re
import socket
import subprocess
import sys

SETTINGS_FILE = os.environ.get("DFW_HOOK_SETTINGS", "/etc/default/dfw-hooks")
DFWCTL_SECONDS = 30
FOLLOWER_SECONDS = 180  # it gives up by itself much sooner, and must get the time to roll back
GUARD_SECONDS = 5  # until dfwd has seen a new device


class Refused(Exception):
    """The machine must not run; the text says why."""

    def __init__(self, text, code=None):
        super().__init__(text)
        self.code = code  # the code of dfwctl's error, if it ran with -j


def error_code(output):
    """Returns the code in the output of a failed `dfwctl -j`, or None."""
    try:
        return json.loads(output)["code"]
    except (ValueError, KeyError, TypeError):
        return None


def read_settings():
    found = {
        "UNGUARDED": "refuse",
        "ADOPT": "yes",
        "PROFILE": "",
        "STRICT": "no",
        "INSTANCE": "default",
        "DFWCTL": "dfwctl",
        "LOG": "/dev/log",
    }
    try:
        with open(SETTINGS_FILE, encoding="utf-8") as file:
            for line in file:
                key, equals, value = line.strip().partition("=")
                if equals and key in found:
                    found[key] = value.strip("\"'")
    except FileNotFoundError:
        pass
    return {key: os.environ.get(f"DFW_HOOK_{key}", value) for key, value in found.items()}


SETTINGS = read_settings()


def tell(text):
    """Writes to stderr and syslog: libvirt shows a hook's output only when the hook fails."""
    print(f"dfw: {text}", file=sys.stderr)
    logging.raiseExceptions = False  # without syslog, stderr must do
    try:
        handler = logging.handlers.SysLogHandler(
            SETTINGS["LOG"], logging.handlers.SysLogHandler.LOG_DAEMON
        )
        handler.ident = "dfw-hook: "
        handler.emit(logging.LogRecord("dfw", logging.WARNING, "", 0, text, None, None))
        handler.close()
    except OSError:
        pass  # no log runs


def dfwctl(*arguments, program="", given=""):
    """Runs dfwctl, or another program from its folder, and returns the output."""
    path = os.path.join(os.path.dirname(SETTINGS["DFWCTL"]), program) if program else None
    command = [path or SETTINGS["DFWCTL"], "-i", SETTINGS["INSTANCE"], *arguments]
    try:
        done = subprocess.run(
            command,
            input=given,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
            timeout=FOLLOWER_SECONDS if program == "dfw-follow" else DFWCTL_SECONDS,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Refused(f"{command[0]}: {error}") from error
    if done.returncode:
        raise Refused(
            done.stderr.strip().removeprefix(f"{program or 'dfwctl'}: ")
            or f"{' '.join(command)} fails with {done.returncode}",
            error_code(done.stdout),
        )
    return done.stdout


def spelled(device):
    """A device's name as dfw spells it: a byte that is not UTF-8 becomes "/ff"."""
    text = os.fsencode(device).decode("utf-8", "surrogateescape")
    return re.sub("[\udc80-\udcff]", lambda byte: f"/{ord(byte[0]) & 0xff:02x}", text)


# A NIC of a machine. `limited`: its manager limits the rate at which the machine sends.
NIC = collections.namedtuple("NIC", "mac device limited id")


class Platform:
    """A manager that dfw-follow reads. `settings` are its words KEY=VALUE."""

    def __init__(self, name, *settings):
        self.name, self.words = name, [name, f"profile={SETTINGS['PROFILE']}", *settings]

    def nics(self, *words, given="", warn=False):
        """The NICs of the guest that `--guest` names."""
        found = []
        printed = dfwctl("--print", *self.words, *words, program="dfw-follow", given=given)
        for guest in json.loads(printed).values():
            for warning in guest.get("warnings", []) if warn else []:
                tell(warning)
            for vport in guest.get("vports", []):
                if vport["macs"]:
                    found.append(NIC(vport["macs"][0].lower(), spelled(vport["dev"]),
                                     vport["limited"], vport["id"]))
        return found

    def propose(self, given=""):
        """Prints a line of `dfwctl vport apply` for each NIC without a vport."""
        print(dfwctl("--propose", *self.words, program="dfw-follow", given=given), end="")

    def admit(self, guest, *options, given=""):
        """Lets the follower make the vports of a guest that starts."""
        if SETTINGS["ADOPT"] != "yes":
            options += ("--only-existing",)
        printed = dfwctl("--guest", guest, *options, *self.words, program="dfw-follow", given=given)
        for warning in printed.splitlines():
            tell(warning)


def exists(device):
    return device in [spelled(name) for _, name in socket.if_nameindex()]


def announce_rate_limits(nics):
    """Before Linux 6.6, dfwd must know of a rate limit before the device appears; see dfwd(8).
    Raises Refused if the limit cannot work."""
    if not any(nic.limited for nic in nics):
        return
    refusal = pathlib.Path(f"/run/dfw/{SETTINGS['INSTANCE']}/rate-limits-refused")
    if refusal.exists():
        raise Refused(f"its rate limit cannot work beside dfw: {refusal.read_text('utf-8')}")
    mark = pathlib.Path(f"/var/lib/dfw/{SETTINGS['INSTANCE']}/rate-limits")
    with contextlib.suppress(OSError):  # then the manager fails to set the limit, and says so
        mark.touch()


def guard(nics, admit):
    """Raises Refused unless a vport is enforced on the device of each NIC. Where the device is not
    there yet, it is enough that there is a vport, which is enforced as soon as the device comes."""
    devices = [nic.device for nic in nics if exists(nic.device)]
    if not devices:
        dfwctl("status", "--wait", str(GUARD_SECONDS))
    reasons = []
    try:
        admit()
    except Refused as reason:
        reasons = [str(reason)]
    # A machine that runs despite the failure still needs its vports, which may hold a quarantine.
    if reasons and SETTINGS["UNGUARDED"] == "allow":
        with contextlib.suppress(Refused):
            admit("--runs-anyway")
    missing = devices if devices and not enforced(devices, 0 if reasons else GUARD_SECONDS) else []
    if missing and not reasons:
        reasons = open_vports(missing)
    if reasons and devices and not missing:  # filtered, but not as wanted
        raise Refused("; ".join(reasons))
    if missing or reasons:
        raise Refused(f"no vport guards {' '.join(open_ones(missing)) or 'its NIC'}: " +
                      ("; ".join(reasons) or "`dfwctl vport add` makes one") +
                      f". UNGUARDED=allow in {SETTINGS_FILE} lets it run without a firewall")


def enforced(devices, seconds):
    try:
        dfwctl("vport", "on", "--wait", str(seconds), "--", *devices)
    except Refused:
        return False
    return True


def open_vports(devices):
    """dfwctl's words on those of the devices' vports that are open."""
    try:
        dfwctl("vport", "on", *devices)
    except Refused as reason:
        return [str(reason)] if " is open: " in str(reason) else []
    return []


def open_ones(devices):
    return [device for device in devices if not enforced([device], 0)]


def guard_or_allow(machine, find_nics, admit, early=False):
    """The exit status of a hook that may stop the machine from running. find_nics() returns the
    machine's NICs. An `early` call only announces their rate limits. admit(OPTION...) makes
    their vports."""
    try:
        nics = find_nics()
        announce_rate_limits(nics)
        if nics and not early:
            guard(nics, admit)
    except (Refused, ValueError, KeyError, OSError) as reason:
        allowed = SETTINGS["UNGUARDED"] == "allow"
        tell(f"{machine} {'runs all the same' if allowed else 'does not start'}: {reason}")
        return 0 if allowed else 1
    return 0
