# SPDX-License-Identifier: Apache-2.0
"""Import this before yaml or jsonschema. Debian installs them only for its own, older Python, but they need no
compiled part. Whatever this Python has comes first."""
import sys

sys.path.append("/usr/lib/python3/dist-packages")
