#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A release is complete, each of its files works, and what one architecture wrote opens on the other:
#
#   packaging/emulate.py release_cases.sh FOLDER
set -u
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
enter_namespaces "$@"
. "$project/tests/e2e/lib.sh"
. "$project/tests/e2e/install/image_lib.sh"
release=$build
version=$("$project/packaging/version.sh")
unset DROVER_DATA
export HOME="$top/home"

unpacked() { echo "$top/$1/drover-$version"; } # unpacked MACHINE
new_folder() { cd "$(mktemp -d -p "$top")" || exit 1; }

list_expected() {
    printf '%s\n' SHA256SUMS "drover-$version.tgz" "drover_client-$version.tar.gz" "drover_client-$version-py3-none-any.whl"
    for machine in x86_64 aarch64; do
        printf "drover-$version-%s\n" "linux-$machine.tar.gz" "linux-$machine.libraries.txt" \
            "image-$machine.oci.tar" "image-$machine.libraries.txt"
    done
    for part in '' -postgresql -mariadb -redis -mongodb -manticore -collections; do
        printf "drover${part}_${version}_%s.deb\n" amd64 arm64
    done
}

test_files() {
    cd "$release" || exit 1
    same "the release has exactly these files" "$(ls)" "$(list_expected | sort)"
    expect 0 "the checksums are right" -- sha256sum --check --strict SHA256SUMS
    same "every file has a checksum" "$(cut -c 67- SHA256SUMS | sort)" "$(list_expected | grep -vx SHA256SUMS | sort)"
    for list in *.libraries.txt; do
        truth "$list has OpenSSL's version and licence" grep -qE '^libssl3 3[^ ]+ openssl [^ ]+ .*Apache-2.0' "$list"
        same "$list names a licence for each package" "$(awk '!/^#/ && (NF < 5 || $5 == "other")' "$list")" ""
    done
}

test_chart() {
    helm=$("$support/conda.sh" bin kubernetes)/helm || { skip "the packaged chart" "$helm"; return; }
    expect 0 "Helm renders the chart, with this version's image" "image: \"drover:$version\"" -- "$helm" template \
        "$release/drover-$version.tgz" --values "$project/packaging/helm/example-cronjob.yaml"
}

# pip would download the builder of the source archive, so this calls the builder itself.
test_python_client() {
    new_folder
    python3 -m venv installed
    expect 0 "pip installs the wheel" -- installed/bin/pip install --no-index "$release"/drover_client-*.whl
    expect 0 "the client and the router can be imported" -- installed/bin/python -I -c 'import drover_client, drover_table'
    tar -xf "$release/drover_client-$version.tar.gz" --strip-components 1
    expect 0 "the source archive builds" -- "$("$support/conda.sh" bin hatchling)/hatchling" build --target wheel
    truth "it gives the same wheel" cmp dist/*.whl "$release"/drover_client-*.whl
}

test_portable() { # test_portable MACHINE ELF_MACHINE
    mkdir "$top/$1"
    tar -C "$top/$1" -xf "$release/drover-$version-linux-$1.tar.gz"
    cd "$(unpacked "$1")" || exit 1
    same "$1: every program and library is for it" \
        "$(find bin libexec lib glibc -type f -exec readelf -h {} + 2>/dev/null | sed -n 's/^ *Machine: *//p' | sort -u)" "$2"
    expect 0 "$1: the first lines of the archive's README" -- sh -ec "$(sed -n '/^```sh$/,/^```$/{/^```/!p}' README.md)"
    links=$(grep -oP '\]\(\K[^)#]+' README.md)
    truth "$1: that README leads to the manual" grep -q 'docs/README.md' README.md
    for link in $links; do truth "$1: $link exists" test -s "$link"; done
    new_folder
    expect 0 "$1: README's first use" -- env PATH="$(unpacked "$1")/bin:$PATH" DROVER_DATA=data sh -ec "$(print_first_use)"
    same "$1: rows after the purge, the restore and the rollback" "$(grep -xE '[0-9]+' "$out" | xargs)" "19000 19001 20000"
    port=$(reserve_port) # nothing listens, so a module that loads ends with "unreachable"
    for store in postgres mysql; do
        expect 5 "$1: the module for $store loads" -- "$(unpacked "$1")/bin/drover" sql purge --dry-run \
            --url "$store://app@127.0.0.1:$port/shop" --table t --where 'id < 1'
    done
}

# Bytes above 127 and negative numbers would show a char whose sign differs.
fill_table() {
    sqlite3 app.db "CREATE TABLE t (id INTEGER, name TEXT, number REAL, bytes BLOB, PRIMARY KEY (name, id));
        INSERT INTO t SELECT value * 4294967311, char(65 + value % 50 * 37) || 'é😀', value / 7.0,
            iif(value % 9, sha3(value), NULL) FROM generate_series(-1000, 999)"
}
digest() { sqlite3 app.db "SELECT hex(sha3_query('SELECT * FROM t ORDER BY id'))"; }
count() { sqlite3 app.db "SELECT count(*) FROM t"; }

test_exchange() { # test_exchange WRITER READER plain|encrypted
    name="$3, from $1 to $2"
    writer=$(unpacked "$1")/bin/drover reader=$(unpacked "$2")/bin/drover
    new_folder
    fill_table
    before=$(digest)
    key=none
    if [ "$3" = encrypted ]; then
        key=$PWD/archive.key
        expect 0 "$name: a key" -- "$writer" key create "$key" --data data
    fi
    expect 0 "$name: a purge" -- "$writer" sql purge --url sqlite:app.db --table t --where 'id < 0' --yes --data data
    same "$name: half of the rows are gone" "$(count)" 1000
    cp app.db purged.db
    cp -R data/archive backup

    expect 0 "$name: the checksums hold" -- "$reader" archive verify 1 --data data
    "$writer" archive export 1 --format csv --data data >written.csv
    "$reader" archive export 1 --format csv --data data >read.csv
    same "$name: the export has every row" "$(grep -c 'é😀' read.csv)" 1000
    truth "$name: both export the same" cmp written.csv read.csv
    expect 0 "$name: a row is found by its key" -- "$reader" restore 1 name=Aé😀 id=-214748365550 --yes --data data
    same "$name: that row is back" "$(count)" 1001
    expect 0 "$name: a rollback from the data folder" -- "$reader" rollback 1 --yes --data data
    same "$name: all is back" "$(digest)" "$before"
    expect_json 0 "$name: the writer reads the folder again" '.status == "rolled back"' -- "$writer" status 1 --data data

    rm -r data app.db*
    cp purged.db app.db
    if [ "$3" = encrypted ]; then
        truth "$name: the archive is closed without its key" test "$("$reader" archive export backup/* --data new 2>&1 | grep -c 'é😀')" = 0
    fi
    expect 0 "$name: the archive alone is imported" -- "$reader" archive import backup --key-file "$key" --data new
    expect 0 "$name: a rollback from the archive" -- "$reader" rollback 1 --key-file "$key" --yes --data new
    same "$name: all is back again" "$(digest)" "$before"
}

test_files
test_chart
test_python_client
test_portable x86_64 'Advanced Micro Devices X86-64'
test_portable aarch64 AArch64
for form in plain encrypted; do
    test_exchange x86_64 aarch64 $form
    test_exchange aarch64 x86_64 $form
done
test_image amd64 "$release/drover-$version-image-x86_64.oci.tar"
test_image arm64 "$release/drover-$version-image-aarch64.oci.tar"
finish
