#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the tools that are missing or too old from conda-forge: toolchain.sh [gcc] [cmake] [python] [node]
#
# Debian's own are older than drover needs. The default is all four; building takes only the first two. Their
# commands go to $PREFIX/bin, by default /usr/local/bin. Needs micromamba, unless all are new enough.
set -eu
prefix=${PREFIX:-/usr/local}
project=$(dirname "$0")/..
# shellcheck source=tools/versions.sh
. "$project/tools/versions.sh"
cmake=$(sed -n 's/^cmake_minimum_required(VERSION \(.*\))/\1/p' "$project/CMakeLists.txt")
python=$(cat "$project/.python-version")

# is_at_least VERSION COMMAND...: whether the first number that the command prints is that high.
is_at_least() {
    wanted=$1
    shift
    found=$("$@" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | head -n 1)
    [ -n "$found" ] && printf '%s\n' "$wanted" "$found" | sort -C -V
}

# install_package PACKAGE=VERSION: sets $folder. Each has its own, so that the compiler sees no library of another.
install_package() {
    if ! command -v micromamba >/dev/null; then
        echo "toolchain.sh: install $tool ${1#*=} or later, or put micromamba on PATH" >&2
        exit 1
    fi
    echo "installing from conda-forge: $1" >&2
    folder=$prefix/lib/toolchain/$tool
    rm -rf "$folder"
    micromamba create --yes --quiet --root-prefix "$prefix/lib/toolchain/root" --prefix "$folder" \
        --override-channels --channel conda-forge "$1"
    mkdir -p "$prefix/bin"
}

link_commands() {
    for name in "$@"; do ln -sf "$folder/bin/$name" "$prefix/bin/$name"; done
}

# conda-forge's compiler builds for conda's own C library. This one builds for the machine's, and
# only a program with a sanitizer gets a path into its folder.
install_gcc() {
    install_package "gcc_impl_linux-$(uname -m | sed 's/x86_64/64/')=$1"
    rm -f "$folder"/lib/gcc/*/*/specs "$folder/lib/libz.so" "$folder/lib/libzstd.so"
    target=$folder/bin/$(uname -m)-conda-linux-gnu
    for name in cc gcc; do
        rm -f "$prefix/bin/$name"
        cat >"$prefix/bin/$name" <<SCRIPT
#!/bin/sh
case "\$*" in *-fsanitize=*) set -- "\$@" '-Wl,-rpath,$folder/lib' ;; esac
exec '$target-gcc' --sysroot=/ "\$@"
SCRIPT
        chmod +x "$prefix/bin/$name"
    done
    ln -sf "$target-gcov" "$prefix/bin/gcov"
}

[ $# -gt 0 ] || set -- gcc cmake python node
for tool in "$@"; do
    case $tool in
    gcc) is_at_least "$GCC_VERSION" cc -dumpversion || install_gcc "$GCC_VERSION" ;;
    cmake) is_at_least "$cmake" cmake --version || { install_package "cmake=$cmake"; link_commands cmake ctest; } ;;
    python) is_at_least "$python" python3 --version || { install_package "python=$python"; link_commands python3; } ;;
    node) is_at_least "$NODE_VERSION" node --version || { install_package "nodejs=$NODE_VERSION"; link_commands node npm npx; } ;;
    *) echo "toolchain.sh: unknown tool '$tool'" >&2; exit 2 ;;
    esac
done
