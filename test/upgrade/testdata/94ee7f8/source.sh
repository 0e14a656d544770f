#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Packs what an instance needs of the release's source, whose folder is the argument.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$1"
{
	echo go.mod
	echo go.sum
	go list -deps -f '{{if and .Module .Module.Main}}{{$d := .Dir}}{{range .GoFiles}}{{$d}}/{{.}}{{"\n"}}{{end}}{{range .IgnoredGoFiles}}{{$d}}/{{.}}{{"\n"}}{{end}}{{end}}' \
		./processor ./kstream ./ktable | grep -v _test.go | sed "s|^$PWD/||"
} | sed '/^$/d' | tar --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -cf - -T - |
	zstd -q -19 --ultra -22 -f -o "$here/source.tar.zst"
