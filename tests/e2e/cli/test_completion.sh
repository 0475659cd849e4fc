#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The completion scripts, each in its own shell.
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/e2e/lib.sh
. "$here/../lib.sh"
cd "$top" || exit 1
export HOME="$top" PATH="$build:$PATH" TERM=xterm
drover completion bash >drover.bash
drover completion zsh >_drover
drover completion fish >drover.fish
sqlite3 app.db "CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3), (4)"
purge() { expect 0 "a purge" -- drover sql purge --url sqlite:app.db --table t --where "id = $1" --data "$2" --yes; }
purge 1 data
purge 2 data
purge 3 other

in_bash() {
    bash -c '. ./drover.bash; read -ra COMP_WORDS <<<"$1"; [[ $1 != *" " ]] || COMP_WORDS+=("")
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _drover; printf "%s\n" "${COMPREPLY[@]}"' - "$1"
}
in_zsh() { timeout 120 zsh -f "$here/complete.zsh" "$top" "$1"; }
in_fish() { fish --no-config -c 'source drover.fish; complete -C $argv[1]' "$1" | cut -f 1; }
offers() { same "$shell completes '$1'" "$("in_$shell" "$1" | sort -u | xargs)" "$2"; }

for shell in bash zsh fish; do
    offers "drover roll" "rollback rollbacks"
    offers "drover quarantine " "list retry"
    offers "drover completion " "bash fish zsh"
    offers "drover sql purge --with-c" "--with-children"
    offers "drover sql purge --table t --mode " "drop rows truncate"
    offers "drover status --log-level " "debug error info warn"
    offers "drover rollback " "1 2"
    offers "drover rollback --yes " "1 2"
    offers "drover --data other archive verify " "1"
    offers "drover table status " ""
done
for shell in bash fish; do offers "drover plan app" "app.db"; done
finish
