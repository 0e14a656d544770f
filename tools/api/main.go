// SPDX-License-Identifier: Apache-2.0

// Api checks that the module still has the exported declarations that the user docs of its releases show. Each
// declaration listed in testdata/released.txt must still exist, unchanged.
//
//	go run -C tools ./api           prints what is missing or has changed
//	go run -C tools ./api -record   adds what the docs show to the list, after a release
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

const released = "api/testdata/released.txt" // relative to tools/

func main() {
	root := flag.String("root", "..", "`folder` of the module")
	record := flag.Bool("record", false, "add what the user docs show to the list")
	flag.Parse()
	if err := run(*root, *record); err != nil {
		fmt.Fprintln(os.Stderr, "api:", err)
		os.Exit(1)
	}
}

func run(root string, record bool) error {
	pkgs, err := load(root)
	if err != nil {
		return err
	}
	now := list(pkgs).lines
	was, err := recorded(released)
	if err != nil {
		return err
	}
	if broken := compare(was, now); len(broken) > 0 {
		return fmt.Errorf("programs written for a release would break:\n%s", strings.Join(broken, "\n"))
	}
	if !record {
		return nil
	}
	shown, err := documented(os.DirFS(root), now)
	if err != nil {
		return err
	}
	all := append(was, shown...)
	slices.Sort(all)
	return os.WriteFile(released, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o644)
}

// recorded reads a list of declarations, one per line.
func recorded(file string) ([]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), nil
}

// compare returns a message for each released declaration that is now missing or has changed.
func compare(was, now []string) []string {
	is, byName := map[string]bool{}, map[string]string{}
	for _, line := range now {
		is[line] = true
		byName[name(line)] = line
	}
	var broken []string
	for _, line := range was {
		if is[line] {
			continue
		}
		if changed, ok := byName[name(line)]; ok {
			broken = append(broken, "changed: "+line+"\n    now: "+changed)
		} else {
			broken = append(broken, "missing: "+line)
		}
	}
	return broken
}

// name returns what a line declares, without its type: "processor: method (*App) Close".
func name(line string) string {
	from := strings.Index(line, ") ") // skip the receiver, if the line declares a method
	if !strings.Contains(line, ": method (") {
		from = strings.Index(line, ": ") + 2
		from += strings.IndexByte(line[from:], ' ')
	} else {
		from++
	}
	end := strings.IndexAny(line[from+1:], "([ ")
	if end < 0 {
		return line
	}
	return line[:from+1+end]
}
