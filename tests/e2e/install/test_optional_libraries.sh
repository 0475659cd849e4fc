#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_install no-build long
# A missing or unsuitable optional library leaves its parts out, and both `make` and drover say what to install.
# `test_optional_libraries.sh --long` also builds and installs drover without each library in turn, and runs the demo.
set -eu
cd "$(dirname "$0")/../../.."
export AWS_EC2_METADATA_DISABLED=true
build=build/bare
drover=$build/drover
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export DROVER_DATA="$work/data"
flags="-UDROVER_* -DDROVER_WERROR=ON -DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0"
passed=0
failed=0

# check NAME COMMAND...
check() {
    label=$1
    shift
    if "$@"; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        echo "FAILED: $label"
        tail -n 30 "$work/out"
    fi
}

# ends CODE COMMAND...: keeps the output for `names`.
ends() {
    wanted=$1
    shift
    code=0
    "$@" >"$work/out" 2>&1 || code=$?
    [ "$code" = "$wanted" ]
}

names() {
    for word in "$@"; do grep -qF -- "$word" "$work/out" || return 1; done
}

omits() { ! names "$1"; }

# --- libraries: pkg-config sees only copies of the system's files ---

pc_folders=${PKG_CONFIG_PATH:-}:${PKG_CONFIG_LIBDIR:-$(pkg-config --variable=pc_path pkg-config)}
export PKG_CONFIG_PATH="" PKG_CONFIG_LIBDIR="$work/pc"
optional="hiredis libssl libcrypto libmongoc-1.0 libmariadb libpq libcurl expat libmicrohttpd grpc libprotobuf-c raft libuv"

# hide NAME...: all other libraries are back.
hide() {
    rm -rf "$work/pc"
    mkdir "$work/pc"
    for folder in $(echo "$pc_folders" | tr : ' '); do cp -n "$folder"/*.pc "$work/pc" 2>/dev/null || true; done
    for name in "$@"; do rm "$work/pc/$name.pc"; done
}

# set_field NAME FIELD VALUE
set_field() {
    sed -i "/^$2:/d" "$work/pc/$1.pc"
    printf '\n%s: %s\n' "$2" "$3" >>"$work/pc/$1.pc"
}

configure() {
    # shellcheck disable=SC2086
    cmake -S . -B $build $flags "$@" >/dev/null && cat $build/left-out.txt
}

run_make() { make B=$build JOBS="${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}" CMAKE_FLAGS="$flags ${options:-}" "$@"; }

leaves_out() { grep -qxF "#define PARTS_LEFT_OUT \"$1\"" $build/generated/parts.h; }

# refuses URL NAME...
refuses() {
    echo "{\"kind\": \"tenant.drop\", \"store\": \"$1\", \"database\": \"acme\"}" >"$work/job.json"
    shift
    ends 4 $drover plan "$work/job.json" && names "$@"
}

test_build_without_optional_libraries() {
    # shellcheck disable=SC2086
    hide $optional
    options=-DDROVER_STORE_SQLITE=OFF
    check "make succeeds" ends 0 run_make
    options=""
    # shellcheck disable=SC2086
    check "make names the libraries" names $optional
    ends 0 $drover version || true
    check "version" names "parts: none" "built in: none" "left out: sqlite redis"
    check "version has no stores" grep -qx "stores: *" "$work/out"
    check "serve" ends 4 $drover serve
    check "serve names its library" names libmicrohttpd-dev
    check "SQLite" refuses sqlite:/nowhere.db -DDROVER_STORE_SQLITE=ON
    check "Redis" refuses valkey://127.0.0.1:1 hiredis libhiredis-dev libssl-dev
    check "MongoDB" refuses mongodb://127.0.0.1:1 libmongoc-1.0 libmongoc-dev
    check "MySQL" refuses mysql://127.0.0.1:1/a libmariadb-dev
    check "PostgreSQL" refuses postgresql://127.0.0.1:1/a libpq-dev
    check "Manticore" refuses manticore://127.0.0.1:1 libmariadb-dev
    check "Qdrant" refuses http://127.0.0.1:1 libcurl4-openssl-dev
    check "S3" refuses s3://bucket expat libcurl4-openssl-dev
    check "an unknown store" refuses nosuch://a nosuch
    check "an unknown store has no package" omits Debian
}

test_unsuitable_libraries() {
    hide
    mkdir "$work/include"
    echo '#error broken' >"$work/include/expat.h"
    set_field expat Cflags "-I$work/include"
    set_field libpq Version 13.9
    set_field hiredis Libs -lm
    set_field raft Version 0.18.1
    check "configure succeeds" ends 0 configure
    check "too old, another series, bad header, bad link" leaves_out "redis postgres s3 raft grpc"
    check "the reasons" names 13.9 0.18.1 expat.log hiredis.log
}

test_library_installed_later() {
    hide
    set_field raft Version 0.22.1
    set_field expat Cflags "-isystem $work/include"
    echo '#include_next <expat.h>' >"$work/include/expat.h"
    check "configure succeeds" ends 0 configure -DDROVER_REQUIRE_PARTS=ON
    check "all parts are back" leaves_out ""
    check "make has nothing to say" test ! -s "$work/out"
    set_field raft Cflags -Draft_start=int
    echo '#error broken' >"$work/include/expat.h"
    touch -t 200001010000 "$work/include/expat.h"
    check "configure succeeds" ends 0 configure
    check "a replaced header, and no raft_start" leaves_out "s3 raft grpc"
}

test_libraries_that_must_be_there() {
    hide jansson libzstd libpq
    check "required libraries" ends 1 configure
    check "they are named at once" names jansson libzstd
    check "an optional one is not among them" omits libpq
    hide libpq
    for option in TESTS REQUIRE_PARTS; do
        check "DROVER_$option insists" ends 1 configure -DDROVER_$option=ON
        check "DROVER_$option names the library" names libpq
    done
}

# --- tools/deps.sh, with a PATH that has an imitation of apt ---

# fake_apt USER_ID MISSING UNAVAILABLE
fake_apt() {
    rm -rf "${work:?}/bin" "$work/deps"
    mkdir "$work/bin"
    for program in cmake find grep mkdir mktemp rm sed tail; do ln -s "$(command -v $program)" "$work/bin"; done
    echo " $2 " >"$work/missing"
    : >"$work/calls"
    printf '#!/bin/sh\necho %s\n' "$1" >"$work/bin/id"
    cat >"$work/bin/dpkg-query" <<SCRIPT
#!/bin/sh
read -r missing <"$work/missing"
case " \$missing " in *" \$4 "*) exit 1 ;; *) echo installed ;; esac
SCRIPT
    cat >"$work/bin/apt-get" <<SCRIPT
#!/bin/sh
echo "\$*" >>"$work/calls"
case " \$* " in *" $3 "*) exit 100 ;; esac
for word in "\$@"; do sed -i "s/ \$word / /" "$work/missing"; done
SCRIPT
    chmod +x "$work/bin/id" "$work/bin/dpkg-query" "$work/bin/apt-get"
}

deps() { env -u CC -u PKG_CONFIG PATH="$work/bin" DEPS_FOLDER="$work/deps" tools/deps.sh "$@"; }

test_deps() {
    fake_apt 0 "pkg-config libraft-dev libpq-dev" libraft-dev
    check "an optional package that apt lacks" ends 0 deps build
    check "the others are installed" grep -qx " libraft-dev " "$work/missing"
    : >"$work/calls"
    check "the next make" ends 0 deps build
    check "it does not call apt" test ! -s "$work/calls"
    check "the tests need it" ends 1 deps build test
    fake_apt 0 libjansson-dev libjansson-dev
    check "a required package that apt lacks" ends 1 deps build
    fake_apt 1000 libpq-dev none
    check "an optional package, not root" ends 0 deps build
    fake_apt 1000 libjansson-dev none
    check "a required package, not root" ends 1 deps build
    rm "$work/bin/apt-get" "$work/bin/dpkg-query" "$work/bin/cmake"
    check "no apt, no tools" ends 1 deps build
    check "the tools are named" names cmake pkg-config compiler
    for program in cmake pkg-config cc; do ln -s "$(command -v $program)" "$work/bin"; done
    check "no apt" ends 0 deps build
}

# --- the long form ---

# A module is linked with undefined symbols, so only loading it shows that the core has them all.
loads_modules() {
    for module in "$work"/root/lib/drover/*.so; do
        [ -f "$module" ] || continue
        case $module in */collections-*) module="$(echo "$work"/root/lib/drover/daemon-*.so) $module" ;; esac
        ends 0 env LD_BIND_NOW=1 LD_PRELOAD="$module" "$work/root/bin/drover" version || return 1
        omits LD_PRELOAD || return 1
    done
}

# installs_without CASE PARTS
installs_without() {
    rm -rf "$work/root"
    check "$1: make install" ends 0 run_make install prefix="$work/root"
    check "$1: the modules load" loads_modules
    for program in $drover "$work/root/bin/drover"; do
        check "$1: $program leaves out '$2'" test "$("$program" version --json | jq -r .left_out)" = "$2"
    done
}

test_each_omission() {
    # Other pkg-config files require OpenSSL's, so an old version takes out less than a hidden file.
    hide
    set_field libssl Version 1.1.1
    installs_without libssl "redis raft grpc"
    set_field libcrypto Version 1.1.1
    installs_without OpenSSL "redis mongodb s3 tokenserver raft grpc"
    while IFS=: read -r libraries parts; do
        # shellcheck disable=SC2086
        hide $libraries
        installs_without "${libraries:-nothing}" "$parts" </dev/null
    done <<LIST
:
hiredis:redis
libmongoc-1.0:mongodb
libmariadb:mariadb manticore
libpq:postgres
libmariadb libpq:mariadb postgres manticore
expat:s3
grpc:grpc
libprotobuf-c:grpc
libmicrohttpd:api grpc
raft:raft grpc
libuv:raft grpc
libcurl:http qdrant opensearch s3 tokenserver raft grpc
$optional:redis mongodb mariadb postgres manticore http qdrant opensearch s3 tokenserver api raft grpc
LIST
    check "the demo needs no optional library" ends 0 run_make demo
    hide
    mkdir "$work/broken"
    ln -s /bin/false "$work/broken/protoc-c"
    PATH=$work/broken:$PATH
    installs_without protoc-c grpc
    PATH=${PATH#*:}
}

test_deps
test_build_without_optional_libraries
test_unsuitable_libraries
test_library_installed_later
test_libraries_that_must_be_there
if [ "${1:-}" = --long ]; then test_each_omission; fi
echo "$passed passed, $failed failed, 0 skipped"
[ "$failed" = 0 ]
