# SPDX-License-Identifier: MIT
"""A directory in which one call hangs (hanging_share.c)."""

from support import build
from support.wait import wait_until


class Share:
    def __init__(self, parent, name="share"):
        self.path = parent.resolve() / name
        self.path.mkdir()
        self.variables = {
            "LD_PRELOAD": str(build.preload("hanging_share.c")),
            "SHARE": str(self.path),
        }

    def arm(self, call):
        self.path.with_suffix(".hang").write_text(call)

    def wait_hung(self):
        wait_until(self.path.with_suffix(".hung").exists, 30, "a call hangs")

    def resume(self):
        self.path.with_suffix(".hung").unlink()
