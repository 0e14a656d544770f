#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Writes the data beside this file anew, by the release that the folder is named after.
# It needs the history of the repository, and RocksDB (see CONTRIBUTING.md).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
release=$(basename "$here")
export GOTOOLCHAIN=auto GOFLAGS=-buildvcs=false
env=$(go run -C "$here/../../../.." ./cmd/rocksdb) && eval "$env"

tmp=$(mktemp -d)
trap 'git -C "$here" worktree remove --force "$tmp/source"; rm -rf "$tmp"' EXIT
git -C "$here" worktree add --quiet --detach "$tmp/source" "$release"
mkdir -p "$tmp/source/test/upgrade/testdata"
cp -r "$here" "$tmp/source/test/upgrade/testdata/"
cd "$tmp/source/test/upgrade/testdata/$release"
"$here/source.sh" "$tmp/source"
go build -trimpath -o "$tmp/pebble" ./make
go build -trimpath -tags "$TAGS" -o "$tmp/rocksdb" ./make

"$tmp/pebble" undisturbed "$here/results.txt"
for stores in pebble rocksdb; do
	"$tmp/$stores" killed "$tmp/$stores.data"
	tar -C "$tmp/$stores.data" --sort=name --owner=0 --group=0 --numeric-owner -S -cf - . | zstd -q -19 --long=24 -f -o "$here/$stores.tar.zst"
done
