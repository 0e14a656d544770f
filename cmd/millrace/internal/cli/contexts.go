// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

const (
	envContext     = "MILLRACE_CONTEXT"
	envContextFile = "MILLRACE_CONTEXT_FILE"
	envRegistry    = "MILLRACE_REGISTRY_URL"
	noContext      = "none"
)

// A setting is one value of a context, and has the name of the corresponding flag. As in kubectl, a context is a named
// set of connection settings. Contexts are stored in the user's config directory.
type setting struct {
	name, env string
	file      bool // the value is a file path
}

// clusterSettings are the settings for the flags that all commands share.
var clusterSettings = []setting{
	{"brokers", envBrokers, false},
	{"tls", envTLS, false},
	{"insecure", "", false},
	{"ca", envCA, true},
	{"cert", envCert, true},
	{"key", envKey, true},
	{"sasl-mechanism", envMechanism, false},
	{"user", envUser, false},
	{"password", envPassword, false},
	{"token-file", envTokenFile, true},
	{"token-url", envTokenURL, false},
	{"token-scope", envTokenScope, false},
	{"token-extensions", envExtensions, false},
}

// registrySettings are the settings that reach the schema registry's client through environment variables.
var registrySettings = []setting{
	{"registry", envRegistry, false},
	{"registry-user", "MILLRACE_REGISTRY_USER", false},
	{"registry-password", "MILLRACE_REGISTRY_PASSWORD", false},
	{"registry-token", "MILLRACE_REGISTRY_TOKEN", false},
	{"registry-headers", "MILLRACE_REGISTRY_HEADERS", false},
	{"registry-ca", "MILLRACE_REGISTRY_CA", true},
	{"registry-cert", "MILLRACE_REGISTRY_CERT", true},
	{"registry-key", "MILLRACE_REGISTRY_KEY", true},
}

// contexts holds the contents of the file that stores all contexts.
type contexts struct {
	Current string                       `json:"current,omitempty"`
	Named   map[string]map[string]string `json:"contexts"`

	path string // "" if the user has no config directory
}

func loadContexts() (*contexts, error) {
	c := &contexts{Named: map[string]map[string]string{}, path: os.Getenv(envContextFile)}
	if dir, err := os.UserConfigDir(); err == nil && c.path == "" {
		c.path = filepath.Join(dir, "millrace", "contexts.json")
	}
	info, err := os.Stat(c.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission): // a service may have another user's $HOME
		return c, nil
	case err != nil:
		return nil, err
	case info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows":
		return nil, Usagef("%s holds passwords, and other users have access to it: run chmod 600 on it", c.path)
	}
	text, err := os.ReadFile(c.path)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, c); err != nil || c.Named == nil {
		return nil, Usagef("%s is not a valid contexts file: %v", c.path, cmp.Or(err, errors.New("contexts is null")))
	}
	return c, nil
}

// save replaces the file with one that only its owner can read.
func (c *contexts) save() error {
	if c.path == "" {
		return Usagef("there is no directory for contexts: set $HOME or $%s", envContextFile)
	}
	if err := os.MkdirAll(filepath.Dir(c.path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(c.path), ".contexts-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(f.Name())
	out := json.NewEncoder(f)
	out.SetIndent("", "  ")
	if err := errors.Join(out.Encode(c), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), c.path)
}

func (c *contexts) names() []string { return slices.Sorted(maps.Keys(c.Named)) }

func (c *contexts) find(name string) (map[string]string, error) {
	values, ok := c.Named[name]
	if !ok {
		return nil, Usagef("there is no context %q: choose one of %s", name, strings.Join(append(c.names(), noContext), ", "))
	}
	return values, nil
}

// applyContext takes each setting from the context, unless a flag or an environment variable sets it. It gets two flag
// sets: the flags that all commands share, and the running command's own. If the user gives a broker or registry
// address but names no context, the current context's credentials are not used, since they may be for another server.
func applyContext(shared, own *pflag.FlagSet) error {
	given := func(flags *pflag.FlagSet, s setting) bool { return flags.Changed(s.name) || os.Getenv(s.env) != "" }
	name := shared.Lookup("context").Value.String()
	if name == noContext || name == "" && given(shared, clusterSettings[0]) {
		return nil
	}
	c, err := loadContexts()
	if err != nil || cmp.Or(name, c.Current) == "" {
		return err
	}
	values, err := c.find(cmp.Or(name, c.Current))
	if err != nil {
		return err
	}
	for _, s := range clusterSettings {
		if v := values[s.name]; v != "" && !given(shared, s) {
			if err := shared.Set(s.name, v); err != nil {
				return Usagef("%s: %v", c.path, err)
			}
		}
	}
	other := given(own, registrySettings[0])
	if other && name == "" {
		return nil
	}
	if url := values["registry"]; url != "" && !other && own.Lookup("registry") != nil {
		// Set the value without marking the flag as given, because produce rejects --registry without --schema.
		err = own.Lookup("registry").Value.Set(url)
	}
	for _, s := range registrySettings {
		if v := values[s.name]; v != "" && os.Getenv(s.env) == "" {
			err = errors.Join(err, os.Setenv(s.env, v))
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.path, err)
	}
	return nil
}
