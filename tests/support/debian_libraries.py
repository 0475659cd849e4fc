# SPDX-License-Identifier: Apache-2.0
"""Import this before yaml. Debian installs it only for its own, older Python, but it needs no compiled part.
Whatever this Python has comes first."""
import sys

sys.path.append("/usr/lib/python3/dist-packages")
