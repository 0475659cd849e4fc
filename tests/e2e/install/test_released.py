#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight='version surface' long
"""The data folders of every release open, and the last release's documented calls work, except for the listed breaks.

test_released.py [BUILD] [--long] [PREFIX...]
"""
import sys

import paths  # noqa: F401
import released
from harness import DROVER

sys.exit(released.main("check", DROVER, sys.argv[2:]))
