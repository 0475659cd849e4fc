# SPDX-License-Identifier: Apache-2.0
"""Importing this makes the helpers in the other folders of tests/ importable."""
import pathlib
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[1:1] = [str(TESTS / folder) for folder in ("support", "released", "family", "live", "crash", "docs")]
