# SPDX-License-Identifier: Apache-2.0
"""Importing this makes the helpers in the other folders of tests/ importable. Each folder of suites links to it."""
import pathlib
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
FOLDERS = [*(TESTS / folder for folder in ("support", "released", "family", "live", "crash", "docs")),
           *(link.parent for link in sorted(TESTS.glob("e2e/*/paths.py")))]
sys.path[1:1] = map(str, FOLDERS)
