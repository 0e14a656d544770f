#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Writes the data beside this file anew, by the release that the directory is named after.
# It needs the history of the repository, and RocksDB (see CONTRIBUTING.md).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
release=$(basename "$here")
export GOTOOLCHAIN=auto GOFLAGS=-buildvcs=false

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
mkdir "$tmp/source"
cd "$here/../../../.."
git archive "$release" | tar -C "$tmp/source" -xf -
cp -r --parents test/upgrade/testdata internal/released/testdata "$tmp/source"
cd "$tmp/source"
env=$(go run ./cmd/rocksdb) && eval "$env"
go build -o "$tmp/pebble" "./test/upgrade/testdata/$release/make"
go build -tags "$TAGS" -o "$tmp/rocksdb" "./test/upgrade/testdata/$release/make"

# killed PROGRAM COMMAND NAME runs a command that ends by SIGKILL, and packs its directory.
killed() {
	"$tmp/$1" "$2" "$tmp/$3.data" || [ $? = 137 ]
	tar -C "$tmp/$3.data" --sort=name --owner=0 --group=0 --numeric-owner -S -cf - . | zstd -q -19 --long=24 -f -o "$here/$3.tar.zst"
}

"$tmp/pebble" undisturbed "$here/results.txt"
for stores in pebble rocksdb; do
	"$tmp/$stores" closed "$tmp/$stores.data"
	killed "$stores" killed "$stores"
done
killed pebble broker broker
killed pebble cluster cluster
