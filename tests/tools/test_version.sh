#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: no-build
# The workflow of a release takes only the tag that names this version, and the chart has the same version.
set -u
project=$(cd "$(dirname "$0")/../.." && pwd)
set -- .
. "$project/tests/e2e/lib.sh"
check=$project/packaging/version.sh
expect 0 "the version is found" '^[0-9]+\.[0-9]+\.[0-9]+$' -- "$check"
version=$(cat "$out")
expect 0 "its tag is accepted" -- "$check" "v$version"
for tag in "$version" "v$version-rc1" "v${version%.*}" v0.0.0 main ''; do
    expect 1 "the tag '$tag' is refused" "v$version" -- "$check" "$tag"
done
for key in version appVersion; do
    truth "the chart's $key is the same" grep -qxF "$key: $version" "$project/packaging/helm/Chart.yaml"
done
finish
