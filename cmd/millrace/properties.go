// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// configure fills cfg from the --config file, then from the flags on the command line, then from --set. A later source
// overrides an earlier one.
func (flags *brokerFlags) configure(ctx context.Context, cfg *broker.Config, f *pflag.FlagSet) error {
	if err := flags.cluster.begin(cfg, f); err != nil {
		return err
	}
	given := make(map[string]string)
	f.Visit(func(fl *pflag.Flag) { given[fl.Name] = fl.Value.String() })
	delete(given, "set")
	if flags.config != "" {
		var err error
		if flags.ignored, err = readProperties(cfg, flags.config); err != nil {
			return fmt.Errorf("--config: %w", err)
		}
		for name, value := range given {
			if err := f.Set(name, value); err != nil {
				return err
			}
		}
	}
	for i, s := range flags.set {
		name, value, ok := cli.CutProperty(s)
		if !ok {
			return fmt.Errorf("--set number %d: want name=value", i+1) // the error omits the argument, which may be a secret
		}
		if err := cfg.Set(name, value); err != nil {
			return fmt.Errorf("--set: %w", err)
		}
	}
	if err := settleCluster(ctx, cfg); err != nil {
		return err
	}
	return flags.security.apply(cfg, f)
}

// readProperties applies a file in the format of Kafka's server.properties to cfg, and reports all invalid lines.
// ignored lists the configs that have no effect on this broker.
func readProperties(cfg *broker.Config, file string) (ignored []string, err error) {
	err = cli.ReadProperties(file, func(name, value string) error {
		err := setProperty(cfg, name, value)
		if errors.Is(err, broker.ErrIgnoredProperty) {
			ignored, err = append(ignored, name), nil
		}
		return err
	})
	return ignored, err
}

// setProperty unescapes a value from a properties file and sets it.
func setProperty(cfg *broker.Config, name, value string) error {
	if !strings.HasPrefix(name, "log.dir") { // allows unescaped Windows paths
		value = cli.Unescape(value)
	}
	err := cfg.Set(name, value)
	if errors.Is(err, broker.ErrUnknownProperty) && !strings.Contains(name, ".") && name != strings.ToLower(name) {
		return errors.New("want name=value, or a backslash at the end of the line before") // the error omits the line, which may be part of a private key
	}
	return err
}
