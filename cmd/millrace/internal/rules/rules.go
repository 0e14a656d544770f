// SPDX-License-Identifier: Apache-2.0

// Package rules implements "millrace rules". It reads the state of rules from a running application, and changes them
// only through their topic, with the user's own permissions.
package rules

import (
	"context"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/internal/dsl/rulereport"
)

// New returns "millrace rules".
func New(f *cli.Flags) *cobra.Command {
	app := &application{flags: f, client: running.New(f)}
	all := []*cobra.Command{newList(app), newPublish(app), newRemove(app)}
	for _, cmd := range all {
		f.Add(cmd)
		app.client.Add(cmd)
		addDetection(cmd, &app.detection)
	}
	return cli.Group("rules", "List, try and change the rules that an application reads from a topic", append(all, newTry())...)
}

func addDetection(cmd *cobra.Command, name *string) {
	cmd.Flags().StringVar(name, "detection", "", "the `name` of the cep.DetectFrom, if the application has several")
}

// An application is a running application with rules.
type application struct {
	flags     *cli.Flags
	client    *running.Client
	detection string
}

// A report has the rules of one detection.
type report struct {
	rulereport.Detection
	Silent []running.Silent `json:"silent,omitempty"`
}

// report returns all rules, or the details of the one with a name.
func (a *application) report(ctx context.Context, name string) (r report, err error) {
	var all struct {
		Detections []rulereport.Detection `json:"detections"`
		Silent     []running.Silent       `json:"silent"`
	}
	if err := a.client.Get(ctx, "/api/rules?rule="+url.QueryEscape(name), &all); err != nil {
		return r, err
	}
	r.Silent = all.Silent
	if r.Detection, err = rulereport.Choose(all.Detections, func(d rulereport.Detection) string { return d.Name }, a.detection); err != nil {
		return r, cli.Usagef("%s", cli.Clean(err.Error()))
	}
	return r, nil
}

// conditions is the value of the flag --condition.
type conditions map[string]string

func (c conditions) add(cmd *cobra.Command) {
	cmd.Flags().Var(c, "condition", "a condition of the rule's own, as `name=expression`, if the application has a language for it; repeatable")
}

func (conditions) String() string { return "" }
func (conditions) Type() string   { return "condition" }

func (c conditions) Set(text string) error {
	name, expression, ok := strings.Cut(text, "=")
	if name = strings.TrimSpace(name); !ok || name == "" || strings.HasPrefix(expression, "=") || strings.ContainsAny(name, "<>! ") {
		return cli.Usagef("want a name, = and an expression, such as 'big=event.amount > 500'")
	}
	if _, twice := c[name]; twice {
		return cli.Usagef("there are two conditions with the name %q", name)
	}
	c[name] = strings.TrimSpace(expression)
	return nil
}

// cleanLines is [cli.Clean] for a text of several lines, such as an error with a mark under its position.
func cleanLines(text string) string {
	lines := strings.Split(strings.ReplaceAll(text, "\t", "  "), "\n")
	for i := range lines {
		lines[i] = cli.Clean(lines[i])
	}
	return strings.Join(lines, "\n")
}
