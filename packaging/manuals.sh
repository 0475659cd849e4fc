#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Write the manual pages, completion scripts and schemas of PREFIX/bin/drover below PREFIX/share: manuals.sh PREFIX
set -eu
cd "$1"
mkdir -p share/man/man1 share/bash-completion/completions share/zsh/vendor-completions share/fish/vendor_completions.d
export DROVER_DATA="$PWD/no-data"
bin/drover manual >share/man/man1/drover.1
sed -nE 's/^\.SS "([a-z]+) [a-z\\-]+[ "].*/\1/p' share/man/man1/drover.1 | sort -u | while read -r group; do
    bin/drover manual "$group" >"share/man/man1/drover-$group.1"
done
bin/drover completion bash >share/bash-completion/completions/drover
bin/drover completion zsh >share/zsh/vendor-completions/_drover
bin/drover completion fish >share/fish/vendor_completions.d/drover.fish
mkdir -p share/drover/schemas
for name in policies job config map; do
    bin/drover schema "$name" >"share/drover/schemas/$name.json"
done
