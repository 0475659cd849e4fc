#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight='version 0.5.0/surface 0.1.0/surface' long
"""The data folders and interfaces of every release keep working: test_released.py [BUILD] [--long | PREFIX...]"""
import sys

import paths  # noqa: F401
import released
from harness import DROVER

sys.exit(released.main("check", DROVER, sys.argv[2:]))
