# SPDX-License-Identifier: Apache-2.0
# Print what a new interactive zsh offers at its first Tab: zsh -f complete.zsh FOLDER_OF_THE_SCRIPT LINE
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell "fpath=($1 \$fpath); autoload compinit; compinit -u -d $1/dump; comppostfuncs=(finish)"
zpty -w shell 'finish() { print fini""shed; }'
zpty -w shell 'compadd() { local -a found; builtin compadd -O found "$@"; print -l "" offer:$^found; }'
zpty -w shell 'print rea""dy'
zpty -r shell line '*ready*'
zpty -wn shell "$2"$'\t'
zpty -r shell text '*finished*'
zpty -d shell
print -r -- $text | tr -d '\r' | sed -n 's/^offer://p'
