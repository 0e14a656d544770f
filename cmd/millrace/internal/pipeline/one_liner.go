// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
)

func newOneLiner(f *cli.Flags, plugins connect.Plugins, kind connect.Kind) *cobra.Command {
	cmd := &cobra.Command{
		Use:     string(kind) + " PLUGIN OPTION=VALUE...",
		Short:   "Send the records of a file, a database or another system to topics",
		Example: "  millrace connect source file path=orders.csv topic=orders",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
	}
	s := newSession(f, cmd)
	if kind == connect.KindSink {
		cmd.Short = "Write the records of topics to a file, a database or another system"
		cmd.Example = "  millrace connect sink sql topics=orders url=postgres://localhost/shop"
		s.addUntilEnd(cmd)
	}
	cmd.Long = cmd.Short + ".\n\nRunning the same command again resumes where it stopped. \"millrace connect plugins PLUGIN\" lists the options."
	name := cmd.Flags().String("name", "", "name under which offsets are stored; a new name starts over (default: derived from the topics and the other system's address)")
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		return complete(plugins, kind, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, err := parseEnd(plugins, kind, args)
		if err != nil {
			return usage(err)
		}
		p := &pipeline{name: cmp.Or(*name, e.options["name"], defaultName(e)), plugins: plugins, source: e, sink: end{options: config{}}}
		if kind == connect.KindSink {
			p.source, p.sink = p.sink, p.source
		} else if p.firstTopic() == "" && !e.namesTopics() && e.options["transforms"] == "" && !s.dryRun {
			return cli.Usagef("topic: it is required")
		}
		return s.start(cmd, p)
	}
	return cmd
}

func complete(plugins connect.Plugins, kind connect.Kind, args []string) (words []string, _ cobra.ShellCompDirective) {
	for _, p := range plugins {
		if p.Kind() != kind {
			continue
		}
		if len(args) == 0 {
			words = append(words, p.Name+"\t"+p.Doc)
		} else if p.Name == args[0] {
			for _, o := range slices.Concat(p.Options(), connect.CommonOptions(kind)) {
				words = append(words, o.Name+"=\t"+o.Doc)
			}
		}
	}
	if len(args) > 0 {
		return words, cobra.ShellCompDirectiveNoSpace
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

func parseEnd(plugins connect.Plugins, kind connect.Kind, args []string) (e end, err error) {
	if strings.Contains(args[0], "=") {
		return e, errors.New("the name of a plugin comes before the options: see millrace connect plugins")
	}
	if e.plugin, err = plugins.Find(args[0], kind); err != nil {
		return e, err
	}
	e.options = config{}
	for i, arg := range args[1:] {
		key, text, ok := strings.Cut(arg, "=")
		switch _, twice := e.options[key]; {
		case !ok || !optionName.MatchString(key): // the error omits the argument, which may hold a password
			return e, fmt.Errorf("argument %d after the plugin is not of the form option=value; a pattern such as 'path=*.csv' needs quotes", i+1)
		case twice:
			return e, fmt.Errorf("%s is given twice", key)
		case key == "connector.class":
			return e, fmt.Errorf("connector.class: the plugin is %s", args[0])
		}
		e.options[key] = text
	}
	return e, nil
}

var optionName = regexp.MustCompile(`^[\w.$-]+$`)

// identifying lists the options that determine which data a connector moves, and where to. A connector's default name
// is derived from them, and its offsets are stored under that name. Other options may therefore change between runs
// without making the connector start over.
var identifying = []string{
	"topic", "topics", "topics.regex", "path", "url", "table.name.format", "index", "prefix", "endpoint",
	"database.hostname", "database.port", "database.dbname", "slot.name",
}

// identifies reports whether an option affects a connector's default name. Besides the options listed above, these do:
// required options other than passwords, and a sink's option "key", which says where the sink writes.
func identifies(p connect.Plugin, o connect.Option) bool {
	return slices.Contains(identifying, o.Name) || o.Required && o.Type != "PASSWORD" || o.Name == "key" && p.Kind() == connect.KindSink
}

// defaultName returns a name such as "file-source-orders-1a2b3c4d5e6f".
func defaultName(e end) string {
	identity := config{}
	for _, o := range slices.Concat(e.plugin.Options(), connect.CommonOptions(e.plugin.Kind())) {
		if text, given := o.In(e.options); given && identifies(e.plugin, o) {
			identity[o.Name] = canonical(e, o.Name, text)
		}
	}
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(identity)) {
		hash.Write(fmt.Appendf(nil, "%q%q", name, identity[name]))
	}
	topic := notInName.ReplaceAllString(cmp.Or(identity["topic"], identity["topic.prefix"], identity["topics"]), "_")
	return strings.Replace(fmt.Sprintf("%s-%.40s-%.6x", e.plugin.Class(), topic, hash.Sum(nil)), "--", "-", 1)
}

var (
	notInName = regexp.MustCompile(`[^\w.-]`)
	password  = regexp.MustCompile(`(?i)password\s*=\s*('[^']*'|[^\s&]*)|^[^:/@]*:[^/].*@`)
)

// canonical normalizes an option's text, so that it does not depend on passwords, on the order of topics, or on whether
// a path is relative.
func canonical(e end, option, text string) string {
	switch option {
	case "topics":
		return strings.Join(slices.Sorted(slices.Values(list(text))), ",")
	case "path", "file":
		if abs, err := filepath.Abs(text); err == nil && strings.HasPrefix(e.plugin.Name, "file") {
			return abs
		}
	case "url":
		if u, err := url.Parse(text); err == nil && u.Host != "" {
			u.User = nil
			text = u.String()
		}
		return password.ReplaceAllString(text, "")
	}
	return text
}
