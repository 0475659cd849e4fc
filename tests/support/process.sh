# SPDX-License-Identifier: Apache-2.0
# Process numbers are reused, so scripts remember a process by its mark: NUMBER:START-TIME.
# shellcheck shell=sh

# Sets $mark, or fails when the process has ended. A zombie has ended once its last thread has.
read_mark() { # PID
    { read -r mark <"/proc/$1/stat"; } 2>/dev/null || return 1
    # shellcheck disable=SC2086
    set -- "$1" ${mark##*) }
    mark=$1:${21}
    [ "$2" != Z ] || [ "${19}" -gt 1 ]
}

print_mark() { # PID
    if read_mark "$1"; then echo "$mark"; else echo "$1:ended"; fi
}

is_alive() { # MARK
    [ -n "$1" ] && read_mark "${1%:*}" && [ "$mark" = "$1" ]
}

send_signal() { # SIGNAL MARK
    if is_alive "$2"; then kill "-$1" "${2%:*}" 2>/dev/null || true; fi
}
