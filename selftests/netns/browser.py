#!/usr/bin/env python3
# SPDX-License-Identifier: GPL-2.0
"""browser.py FOLDER: runs a headless Chromium. It reads one command a line, and answers each.

open URL            "ok"
until EXPRESSION    waits up to 200 seconds until this JavaScript is true; prints its value as JSON,
                    or "not yet"
size WIDTH HEIGHT   resizes the window
dark                prefers the dark colour scheme
picture FILE        saves a PNG of the page

FOLDER keeps the profile. The browser is controlled through pipes, so that no port is open.
"""
import base64
import json
import os
import signal
import subprocess
import sys
import time

COMMAND = """exec chromium --headless=new --no-sandbox --disable-gpu --disable-dev-shm-usage \
    --no-first-run --disable-background-networking --disable-component-update --disable-sync \
    --remote-debugging-pipe --window-size=1280,760 --user-data-dir="$1" about:blank 3<&%d 4>&%d"""


class Browser:
    def __init__(self, folder):
        theirs, self.out = os.pipe()
        self.inn, answers = os.pipe()
        # sh cannot redirect descriptors above 9, so use bash.
        command = COMMAND % (theirs, answers)
        self.process = subprocess.Popen(["bash", "-c", command, "browser", folder],
                                        pass_fds=(theirs, answers), start_new_session=True,
                                        stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        os.close(theirs)
        os.close(answers)
        self.rest, self.number, self.session = b"", 0, None
        targets = self.call("Target.getTargets")["targetInfos"]
        page = next(target["targetId"] for target in targets if target["type"] == "page")
        self.session = self.call("Target.attachToTarget", targetId=page, flatten=True)["sessionId"]

    def call(self, method, **params):
        self.number += 1
        message = {"id": self.number, "method": method, "params": params}
        if self.session:
            message["sessionId"] = self.session
        os.write(self.out, json.dumps(message).encode() + b"\0")
        while True:
            while b"\0" not in self.rest:
                more = os.read(self.inn, 1 << 20)
                if not more:
                    sys.exit("the browser has ended")
                self.rest += more
            text, self.rest = self.rest.split(b"\0", 1)
            answer = json.loads(text)
            if answer.get("id") == self.number:
                if "error" in answer:
                    sys.exit(f"{method}: {answer['error']}")
                return answer["result"]

    def until(self, expression):
        end = time.monotonic() + 200
        while time.monotonic() < end:
            result = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
            value = result["result"].get("value")
            if value:
                return json.dumps(value)
            time.sleep(0.1)
        return "not yet"

    def obey(self, word, rest):
        if word == "open":
            self.call("Page.navigate", url=rest)
        elif word == "until":
            return self.until(rest)
        elif word == "size":
            width, height = map(int, rest.split())
            self.call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                      deviceScaleFactor=1, mobile=False)
        elif word == "dark":
            self.call("Emulation.setEmulatedMedia",
                      features=[{"name": "prefers-color-scheme", "value": "dark"}])
        elif word == "picture":
            with open(rest, "wb") as file:
                file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
        else:
            return f"unknown command {word}"
        return "ok"


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
browser = Browser(sys.argv[1])
try:
    print("ready", flush=True)
    for line in sys.stdin:
        word, _, rest = line.rstrip("\n").partition(" ")
        print(browser.obey(word, rest), flush=True)
finally:
    # Kill all its processes, or one would still write to the folder while that is removed.
    os.killpg(browser.process.pid, signal.SIGKILL)
    browser.process.wait()
