#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Lint Python and shell. The settings and their exceptions are in .flake8, mypy.ini and .shellcheckrc.
set -u
cd "$(dirname "$0")/.." || exit 1
files() { git ls-files -z --cached --others --exclude-standard "$@"; }
fail=0
files '*.py' | xargs -0 flake8 || fail=1
files '*.py' ':!tests/' | xargs -0 mypy || fail=1
files '*.sh' .ci/run | xargs -0 shellcheck --severity=warning --format=gcc || fail=1
exit "$fail"
