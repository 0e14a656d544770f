// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// EnvPrefix is the prefix of the environment variables that configure a registry.
const EnvPrefix = "MILLRACE_REGISTRY_"

// FromEnv returns a client for url, with credentials and TLS settings from the environment.
func FromEnv(url string) *Client {
	if url == "" {
		return Broken(fmt.Errorf("set $%sURL to its address, such as http://localhost:8081", EnvPrefix))
	}
	env := func(name string) string { return os.Getenv(EnvPrefix + name) }
	cfg := Config{URL: url, User: env("USER"), Password: env("PASSWORD")}
	if token := strings.TrimSpace(env("TOKEN")); token != "" {
		cfg.Token = func(context.Context) (string, error) { return token, nil }
	}
	var err error
	if cfg.Headers, err = clientconfig.Pairs(env("HEADERS")); err != nil {
		return Broken(fmt.Errorf("$%sHEADERS: %w", EnvPrefix, err))
	}
	if cfg.TLS, err = (clientconfig.TLS{CA: env("CA"), Cert: env("CERT"), Key: env("KEY")}).Config(); err != nil {
		variables := strings.NewReplacer("--ca", "$"+EnvPrefix+"CA", "--cert", "$"+EnvPrefix+"CERT", "--key", "$"+EnvPrefix+"KEY")
		return Broken(errors.New(variables.Replace(err.Error())))
	}
	return NewClient(cfg)
}
