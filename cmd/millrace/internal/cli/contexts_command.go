// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
)

// NewContexts returns the command "millrace contexts", which manages named sets of connection settings.
func NewContexts() *cobra.Command {
	return Group("contexts", "Save the addresses and credentials of clusters as named contexts",
		newContextsSet(), newContextsList(),
		changeContexts("use NAME", `Select the current context; "none" deselects it`, func(c *contexts, name string) (string, error) {
			if c.Current = name; name == noContext {
				c.Current = ""
				return "no context is current", nil
			}
			_, err := c.find(name)
			return "the current context is " + name, err
		}),
		changeContexts("delete NAME", "Delete a context", func(c *contexts, name string) (string, error) {
			_, err := c.find(name)
			if delete(c.Named, name); c.Current == name {
				c.Current = ""
			}
			return "deleted " + name, err
		}))
}

// changeContexts returns a command that edits the file of contexts with the function change, and prints the message
// that the function returns.
func changeContexts(use, short string, change func(c *contexts, name string) (string, error)) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: Args(cobra.ExactArgs(1)), ValidArgsFunction: First(contextNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := loadContexts()
			if err != nil {
				return err
			}
			done, err := change(c, args[0])
			if err == nil {
				err = c.save()
			}
			if err == nil {
				fmt.Fprintln(cmd.OutOrStdout(), Clean(done))
			}
			return err
		},
	}
}

func contextNames(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	c, err := loadContexts()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.names(), cobra.ShellCompDirectiveNoFileComp
}

func newContextsSet() *cobra.Command {
	var cmd *cobra.Command
	var secret string
	cmd = changeContexts("set NAME", "Create a context, or change the values given as flags; an empty value removes the setting", func(c *contexts, name string) (string, error) {
		if name == noContext || name == "" {
			return "", Usagef("%q can't be the name of a context", name)
		}
		values := map[string]string{}
		maps.Copy(values, c.Named[name])
		if err := setValues(cmd, values, secret); err != nil {
			return "", err
		}
		if values["brokers"] == "" {
			return "", Usagef("a context needs --brokers")
		}
		c.Named[name] = values
		return "saved " + name, nil
	})
	cmd.Example = "  millrace contexts set prod --brokers kafka.example.com:9093 --tls --user admin --read password"
	var all cobra.Command
	new(Flags).Add(&all)
	for _, s := range clusterSettings {
		cmd.Flags().AddFlag(all.PersistentFlags().Lookup(s.name))
	}
	for _, s := range registrySettings {
		cmd.Flags().String(s.name, "", "saved value for $"+s.env)
	}
	cmd.Flags().StringVar(&secret, "read", "", "read this `secret` from standard input: password, registry-password or registry-token")
	return cmd
}

func setValues(cmd *cobra.Command, values map[string]string, secret string) (err error) {
	for _, s := range slices.Concat(clusterSettings, registrySettings) {
		switch flag := cmd.Flags().Lookup(s.name); {
		case !flag.Changed:
		case flag.Value.String() == "":
			delete(values, s.name)
		case s.file:
			if values[s.name], err = filepath.Abs(flag.Value.String()); err != nil {
				return err
			}
		default:
			values[s.name] = flag.Value.String()
		}
	}
	switch secret {
	case "":
	case "password", "registry-password", "registry-token":
		values[secret], err = ReadPassword(cmd.InOrStdin(), cmd.ErrOrStderr())
	default:
		err = Usagef("--read %s: choose password, registry-password or registry-token", secret)
	}
	return err
}

func newContextsList() *cobra.Command {
	type row struct {
		Name     string `json:"name"`
		Current  bool   `json:"current"`
		Brokers  string `json:"brokers"`
		User     string `json:"user,omitempty"`
		Registry string `json:"registry,omitempty"`
	}
	var f Flags
	cmd := &cobra.Command{
		Use: "list", Short: "List the contexts, without their secrets", Args: Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := loadContexts()
			if err != nil {
				return err
			}
			rows, table := []row{}, NewTable("CONTEXT", "CURRENT", "BROKERS", "USER", "REGISTRY")
			for _, name := range c.names() {
				v := c.Named[name]
				r := row{name, name == c.Current, v["brokers"], v["user"], userInfo.ReplaceAllString(v["registry"], "//")}
				rows = append(rows, r)
				table.Row(r.Name, map[bool]string{true: "yes", false: "no"}[r.Current], r.Brokers, cmp.Or(r.User, "-"), cmp.Or(r.Registry, "-"))
			}
			return f.Print(cmd.OutOrStdout(), rows, table.Write)
		},
	}
	cmd.Flags().BoolVar(&f.JSON, "json", false, "print JSON")
	return cmd
}

// userInfo matches the credentials in a list of URLs.
var userInfo = regexp.MustCompile(`//[^/]*@`)
