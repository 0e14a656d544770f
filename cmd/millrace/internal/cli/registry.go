// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"os"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// A Registry is the flag --registry of a command that needs a schema registry.
type Registry struct{ url string }

// Add adds the flag.
func (r *Registry) Add(flags *pflag.FlagSet) {
	flags.StringVar(&r.url, "registry", "", "`URL` of the schema registry; $MILLRACE_REGISTRY_URL; credentials and TLS: $MILLRACE_REGISTRY_USER, _PASSWORD, _TOKEN, _HEADERS, _CA, _CERT, _KEY")
}

// Client returns the registry's client.
func (r *Registry) Client() (*schemaclient.Client, error) {
	client := schemaclient.FromEnv(cmp.Or(r.url, os.Getenv(schemaclient.EnvPrefix+"URL")))
	if err := client.Err(); err != nil {
		return nil, Usagef("--registry: %v", err)
	}
	return client, nil
}
