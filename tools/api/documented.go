// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// code matches a fenced code block or an inline code span in Markdown.
	code = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	// identifier matches an exported name, with its qualifier if it has one.
	identifier = regexp.MustCompile(`(?:\b(\w+)\.)?\b([A-Z]\w*)`)
	// declared matches a line of the API list. It captures the package and the declared name, which for a method or
	// field excludes the type.
	declared = regexp.MustCompile(`^(\S+): (?:method \(.*?\) |field \w+\.|\w+ )(\w+)`)
)

// documented returns the declarations in the API list whose names appear as code in the README, the guide or the
// reference. A name that the docs qualify with a package counts only for that package. Any other name counts for all
// packages, since the docs do not show the type of a variable.
func documented(tree fs.FS, api []string) ([]string, error) {
	packages := map[string]bool{}
	for _, line := range api {
		packages[path.Base(declared.FindStringSubmatch(line)[1])] = true
	}
	guides, _ := fs.Glob(tree, "docs/guide/*.md") // only a bad pattern fails
	nested, _ := fs.Glob(tree, "docs/guide/*/*.md")
	reference, _ := fs.Glob(tree, "docs/reference/*.md")
	shown := map[string]bool{}
	for _, page := range slices.Concat(guides, nested, reference, []string{"README.md"}) {
		text, err := fs.ReadFile(tree, page)
		if err != nil {
			return nil, err
		}
		for _, m := range identifier.FindAllStringSubmatch(strings.Join(code.FindAllString(string(text), -1), " "), -1) {
			if packages[m[1]] {
				shown[m[0]] = true
			} else {
				shown[m[2]] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(api), func(line string) bool {
		m := declared.FindStringSubmatch(line)
		return !shown[m[2]] && !shown[path.Base(m[1])+"."+m[2]]
	}), nil
}
