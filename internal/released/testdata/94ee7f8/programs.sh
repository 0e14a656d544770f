#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Writes programs/ anew from the release's source, whose folder is the argument: its
# examples, their tests and the Example functions. They are as they were, but packages of
# their own, so that one test binary has them all.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
release=$(basename "$here")
module=github.com/millrace/millrace
rm -rf "$here/programs"

# keep copies a file into a package.
keep() {
	mkdir -p "$here/programs/$2"
	sed -e "s/^package main/package $(basename "$2")/" -e 's/^func main()/func Main()/' \
		-e "s|$module/examples/internal/live|$module/internal/released/testdata/$release/programs/live|" \
		"$1" >"$here/programs/$2/$3"
}

for program in clickstream enrich hello lateness sensors wordcount; do
	for file in "$1/examples/$program"/*.go; do
		name=$(basename "$file" .go)
		case $program/$name in
		wordcount/*_test | */moves_test) ;; # they run processes
		*_test) keep "$file" "$program" "${name%_test}_cases.go" ;;
		*) keep "$file" "$program" "$name.go" ;;
		esac
	done
done
# The upgrade step of a program that waits for a record at the end offset of its output.
sed -i 's/CommitInterval: f.commit,/Guarantee: processor.AtLeastOnce, &/' "$here/programs/wordcount/main.go"
keep "$1/examples/internal/live/live.go" live live.go
for pkg in agg opt serde topic; do
	keep "$1/$pkg/example_test.go" "examples/$pkg" example.go
done
