# SPDX-License-Identifier: MIT
"""A headless Chromium, driven over WebDriver."""

import json
import os
import shutil
import subprocess
import urllib.request

import pytest

from support import env, ports
from support.wait import wait_until

ARGUMENTS = [
    "--headless=new",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
]
if os.geteuid() == 0:  # Chromium refuses to start as root otherwise
    ARGUMENTS.append("--no-sandbox")


class Browser:
    """with Browser(url) as page: page.run("return document.title")"""

    def __init__(self, url):
        if not shutil.which("chromium") or not shutil.which("chromedriver"):
            pytest.skip("no chromium and chromedriver: apt-get install chromium-driver")
        self._base = f"http://127.0.0.1:{ports.take(1)[0]}"
        self._url = url

    def _ask(self, method, path, body=None):
        request = urllib.request.Request(
            self._base + path,
            method=method,
            data=json.dumps(body).encode() if body else None,
            headers={"Content-Type": "application/json"},
        )
        with urllib.request.urlopen(request, timeout=20 * env.DEADLINE_SCALE) as answer:
            return json.load(answer)["value"]

    def _is_ready(self):
        try:
            return self._ask("GET", "/status")["ready"]
        except OSError:
            return False

    def run(self, script, *arguments):
        """What the body of a function returns in the page."""
        return self._ask(
            "POST", f"{self._session}/execute/sync", {"script": script, "args": arguments}
        )

    def type(self, selector, keys):
        element = self._ask(
            "POST", f"{self._session}/element", {"using": "css selector", "value": selector}
        )
        self._ask(
            "POST", f"{self._session}/element/{next(iter(element.values()))}/value", {"text": keys}
        )

    def complaints(self):
        """What the browser has written to its console."""
        return self._ask("POST", f"{self._session}/se/log", {"type": "browser"})

    def devtools(self, command, **parameters):
        """Run a command of the Chrome DevTools Protocol, and return its result."""
        body = {"cmd": command, "params": parameters}
        return self._ask("POST", f"{self._session}/goog/cdp/execute", body)

    def __enter__(self):
        self._driver = subprocess.Popen(
            ["chromedriver", f"--port={self._base.rsplit(':', 1)[1]}", "--log-level=OFF"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            wait_until(self._is_ready, 20, "chromedriver answers")
            options = {
                "goog:chromeOptions": {"args": ARGUMENTS},
                "goog:loggingPrefs": {"browser": "ALL"},
            }
            session = self._ask("POST", "/session", {"capabilities": {"alwaysMatch": options}})
            self._session = f"/session/{session['sessionId']}"
            self._ask("POST", f"{self._session}/url", {"url": self._url})
        except BaseException:
            self._driver.terminate()
            raise
        return self

    def __exit__(self, *_):
        try:
            self._ask("DELETE", self._session)
        finally:
            self._driver.terminate()
            self._driver.wait()
