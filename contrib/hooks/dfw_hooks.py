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

The hooks of libvirt and Proxmox VE let dfw-follow(8) read a guest and make its vports. Where that
follower is set up, its own settings hold in place of ADOPT and PROFILE.

An environment variable DFW_HOOK_KEY overrides the file's KEY. `dfwctl vport adopt` passes its
instance this way.
"""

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
NAME_LENGTH = 63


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


class NIC:
    """A NIC of a machine, as its manager describes it."""

    def __init__(self, machine, number, mac, device="", ips=(), tags=(), profile="", vlans=()):
        name = re.sub(r"[^A-Za-z0-9_:-]", "_", machine)
        self.name = name[:NAME_LENGTH] if number == 0 else f"{name[:NAME_LENGTH - 4]}:{number}"
        self.vm, self.mac, self.device = name[:NAME_LENGTH], mac.lower(), spelled(device)
        self.ips, self.tags = [ip.partition("/")[0] for ip in ips], list(tags)
        self.profile, self.vlans = profile or SETTINGS["PROFILE"], [str(vlan) for vlan in vlans]
        self.no_trunk = False  # the manager knows of trunks, and this NIC is none
        self.limited = False  # the manager limits the rate at which the machine sends

    def json(self):
        return {"macs": [self.mac], "ips": self.ips, "tags": self.tags, "profile": self.profile,
                "vlans": self.vlans, "vm": self.vm}


class Platform:
    """A manager that dfw-follow reads. `settings` are its words KEY=VALUE."""

    def __init__(self, name, *settings):
        self.name, self.words = name, [name, f"profile={SETTINGS['PROFILE']}", *settings]

    def is_followed(self):
        return os.path.exists(f"/var/lib/dfw/{SETTINGS['INSTANCE']}/follow/{self.name}.json")

    def nics(self, *words, given="", warn=False):
        """The NICs of the guest that `--guest` names."""
        found = []
        printed = dfwctl("--print", *self.words, *words, program="dfw-follow", given=given)
        for guest in json.loads(printed).values():
            for warning in guest.get("warnings", []) if warn else []:
                tell(warning)
            for vport in guest.get("vports", []):
                if vport["macs"]:
                    tags = [f"{key}={value}" for key, value in vport["tags"].items()]
                    profile = vport["profile"] if vport["profile"] != "default" else ""
                    found.append(NIC(vport["name"], 0, vport["macs"][0], vport["dev"],
                                      vport["ips"], tags, profile, vport["vlans"]))
                    found[-1].limited, found[-1].vm = vport["limited"], vport["vm"]
        return found

    def propose(self):
        """Prints a line of `dfwctl vport apply` for each NIC without a vport."""
        print(dfwctl("--propose", *self.words, program="dfw-follow"), end="")

    def admit(self, guest, given=""):
        """Lets the follower make the vports of a guest that starts."""
        if self.is_followed() or SETTINGS["ADOPT"] == "yes":
            dfwctl("--guest", guest, *self.words, program="dfw-follow", given=given)


def found_by_mac(device):
    """dfwd finds libvirt's devices itself, although their numbers change."""
    return re.fullmatch(r"(vnet|macvtap)\d+", device)


def options(vport, device):
    """The options of `vport add` for the fields of NIC.json()."""
    vlans = ",".join(map(str, vport.get("vlans") or []))
    pairs = [("--mac", vport["macs"]), ("--ip", vport["ips"]), ("--tag", vport["tags"]),
             ("--vlan", [vlans] if vlans else []),
             ("--profile", [vport["profile"]] if vport.get("profile") else []),
             ("--dev", [device] if device and not found_by_mac(device) else []),
             ("--vm", [vport["vm"]] if "vm" in vport else [])]
    return [word for option, values in pairs for value in values for word in (option, value)]


def known_vport(nic, *scope):
    """The vport of the NIC, on any host or with "--local" on this one; None: there is none."""
    for vport in json.loads(dfwctl("-j", "vport", "list", *scope)):
        if nic.mac in [mac.lower() for mac in vport.get("macs") or []]:
            return vport
    return None


def adopt(nic):
    """Makes the NIC's vport, or fetches it from the host where it is. No error when it is here."""
    # While a vport arrives, the cluster's list still shows it with the device of its former host.
    here = known_vport(nic, "--local")
    vport = here or known_vport(nic)
    if vport and vport.get("vlans") and nic.no_trunk:
        # An operator may have set them.
        tell(f"vport {vport['name']} keeps its VLANs {','.join(map(str, vport['vlans']))}, "
             "although its NIC has no trunks: `dfwctl vport set --vlan ''` removes them")
    if here:
        if nic.device and nic.device != vport.get("dev") and not found_by_mac(nic.device):
            dfwctl("--local", "vport", "set", vport["name"], "--dev", nic.device)
        if nic.vlans:
            dfwctl("--local", "vport", "set", vport["name"], "--vlan", ",".join(nic.vlans))
        return
    if vport:
        # --moved keeps all that is not named here.
        given = {"macs": vport["macs"], "ips": [], "tags": [], "vlans": nic.vlans}
        dfwctl("vport", "add", vport["name"], *options(given, nic.device), "--moved")
        tell(
            f"vport {vport['name']} has come from host {vport.get('host')} "
            "without having been prepared"
        )
    elif SETTINGS["ADOPT"] == "yes":
        dfwctl("vport", "add", nic.name, *options(nic.json(), nic.device))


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
    if not reasons and len(devices) == len(nics) and enforced(devices, 0):
        return
    # A machine that runs despite the failure still needs its vports, which may hold a quarantine.
    for nic in [] if reasons and SETTINGS["UNGUARDED"] != "allow" else nics:
        try:
            adopt(nic)
        except Refused as reason:
            reasons.append(str(reason))
    missing = devices if devices and not enforced(devices, 0 if reasons else GUARD_SECONDS) else []
    if missing and not reasons:
        reasons = open_vports(missing)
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


def guard_or_allow(machine, find_nics, early=False, admit=lambda: None):
    """The exit status of a hook that may stop the machine from running. find_nics() returns the
    machine's NICs. An `early` call only announces their rate limits. admit() makes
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
