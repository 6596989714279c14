# SPDX-License-Identifier: MIT
"""The fixtures that run each scenario once for each package."""

import pytest

from support import env
from support.mesh import Mesh

from .harness import LANGUAGES, Driver


@pytest.fixture(params=LANGUAGES)
def language(request):
    return request.param


@pytest.fixture
def mesh():
    """A directory with a peers file of three replicas, none of which runs."""
    if env.sanitizers():
        pytest.skip("interpreters cannot load a sanitized library")
    with Mesh(3, run=0) as mesh:
        yield mesh


@pytest.fixture
def driver(mesh, language):
    return Driver(mesh, language)
