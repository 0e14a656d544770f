// SPDX-License-Identifier: Apache-2.0

// Release prepares a release in the checkout that holds this module. It runs all tests, names the changelog's newest
// section after the version, makes the nested modules require that version of the main module, commits, and sets the
// tags. It pushes nothing.
//
// "go install" rejects a module with replace directives. So the tagged commit removes them from the command's go.mod,
// and a second commit puts them back.
//
//	make release VERSION=v0.3.0
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
)

const mainModule = "github.com/millrace/millrace"

// nestedModules are the directories of the modules that are released with the main module.
var nestedModules = append(slices.Clone(connectors), "cep/cel", "otel", commandDir)

// connectors are the nested modules that the command requires.
var connectors = []string{"connect/mysql", "connect/postgres", "connect/redis", "connect/s3"}

const commandDir = "cmd/millrace"

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: make release VERSION=v0.3.0")
		os.Exit(2)
	}
	r := release{dir: "..", version: os.Args[1]}
	if err := r.prepare(func() error { return r.run("make", "test", "test-integration") }); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
	fmt.Println("prepared: look at it with \"git log -2 -p\", then \"git push --atomic origin HEAD", strings.Join(r.tags(), " ")+"\"")
}

// A release is a version of the modules in a checkout.
type release struct{ dir, version string }

// tags returns the release tags of all modules.
func (r release) tags() []string {
	tags := []string{r.version}
	for _, dir := range nestedModules {
		tags = append(tags, dir+"/"+r.version)
	}
	return tags
}

// prepare creates the release commit and its tags. If the checks or the tests fail, it leaves the checkout unchanged.
func (r release) prepare(test func() error) error {
	if err := r.check(); err != nil {
		return err
	}
	log := filepath.Join(r.dir, "CHANGELOG.md")
	text, err := os.ReadFile(log)
	if err != nil {
		return err
	}
	named, err := nameNewest(string(text), r.version)
	if err != nil {
		return err
	}
	if err := test(); err != nil {
		return err
	}
	if err := os.WriteFile(log, []byte(named), 0o644); err != nil {
		return err
	}
	for _, dir := range nestedModules {
		if err := r.run("go", "-C", dir, "mod", "edit", "-require="+mainModule+"@"+r.version); err != nil {
			return err
		}
	}
	drop, restore := r.commandEdits()
	if err := r.run("go", drop...); err != nil {
		return err
	}
	if err := r.run("git", "commit", "-qam", "release "+r.version); err != nil {
		return err
	}
	for _, tag := range r.tags() {
		if err := r.run("git", "tag", tag); err != nil {
			return err
		}
	}
	if err := r.run("go", restore...); err != nil {
		return err
	}
	return r.run("git", "commit", "-qam", "cmd/millrace: build from the checkout again after "+r.version)
}

// commandEdits returns the arguments for two edits of the millrace command's go.mod. The first edit makes it require
// the released modules, and the second makes it use the checkout again.
func (r release) commandEdits() (drop, restore []string) {
	drop, restore = []string{"-C", commandDir, "mod", "edit"}, []string{"-C", commandDir, "mod", "edit"}
	for _, dir := range append([]string{""}, connectors...) {
		module := path.Join(mainModule, dir)
		drop = append(drop, "-require="+module+"@"+r.version, "-dropreplace="+module)
		restore = append(restore, "-replace="+module+"="+path.Join("../..", dir))
	}
	return drop, restore
}

// check returns an error if this version cannot be released from the checkout.
func (r release) check() error {
	if !semver.IsValid(r.version) || semver.Canonical(r.version) != r.version {
		return fmt.Errorf("%q is no version such as v0.3.0", r.version)
	}
	changes, err := r.output("git", "status", "--porcelain")
	if err != nil {
		return err
	}
	if changes != "" {
		return errors.New("there are changes that are not committed")
	}
	tags, err := r.output("git", "tag")
	if err != nil {
		return err
	}
	versions := slices.DeleteFunc(strings.Fields(tags), func(tag string) bool { return !semver.IsValid(tag) })
	semver.Sort(versions)
	if n := len(versions); n > 0 && semver.Compare(r.version, versions[n-1]) <= 0 {
		return fmt.Errorf("%s is not above %s, the newest release", r.version, versions[n-1])
	}
	return nil
}

// nameNewest renames the changelog's "Unreleased" section to the version, and adds an empty "Unreleased" section before
// it.
func nameNewest(log, version string) (string, error) {
	const heading = "## Unreleased\n"
	before, rest, ok := strings.Cut(log, heading)
	if !ok {
		return "", errors.New("CHANGELOG.md has no section \"## Unreleased\"")
	}
	if section, _, _ := strings.Cut(rest, "\n## "); strings.TrimSpace(section) == "" {
		return "", errors.New("CHANGELOG.md says nothing under \"## Unreleased\"")
	}
	return before + heading + "\n## " + version + "\n" + rest, nil
}

func (r release) run(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.dir, os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
	}
	return nil
}

func (r release) output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = r.dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
	}
	return string(out), nil
}
