// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// configure fills cfg: from the file first, then from the flags that were given,
// then from what is set by --set, so that the more particular wins.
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
		name, value, ok := cutProperty(s)
		if !ok {
			return fmt.Errorf("--set number %d: want name=value", i+1) // its text may be a secret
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

var endsOfLines = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// readProperties sets what a file in the shape of Kafka's server.properties says,
// and reports all lines that make no sense. ignored are the configs without a meaning here.
func readProperties(cfg *broker.Config, file string) (ignored []string, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(cli.Text(f))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	var errs []error
	n, whole := 0, ""
	for line := range strings.Lines(endsOfLines.Replace(string(text)) + "\n\n") {
		n++
		line = strings.TrimSpace(line)
		if whole == "" && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if whole += line; (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 {
			whole = whole[:len(whole)-1]
			continue
		}
		name, value, ok := cutProperty(whole)
		whole = ""
		err := errors.New("want name=value")
		if ok {
			err = setProperty(cfg, name, value)
		}
		if errors.Is(err, broker.ErrIgnoredProperty) {
			ignored = append(ignored, name)
		} else if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", file, n, err))
		}
	}
	return ignored, errors.Join(errs...)
}

// setProperty sets a value as a file has it.
func setProperty(cfg *broker.Config, name, value string) error {
	if !strings.HasPrefix(name, "log.dir") { // a path of Windows may stand there as it is
		value = escapes.ReplaceAllStringFunc(value, unescape)
	}
	err := cfg.Set(name, value)
	if errors.Is(err, broker.ErrUnknownProperty) && !strings.Contains(name, ".") && name != strings.ToLower(name) {
		return errors.New("want name=value, or a backslash at the end of the line before") // it may be a line of a key
	}
	return err
}

// escapes are those of Java's properties. A character may take two of the first kind.
var escapes = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4})+|\\.`)

func unescape(escape string) (text string) {
	if escape == `\b` || json.Unmarshal([]byte(`"`+escape+`"`), &text) != nil { // JSON has the same, and \b
		return escape[1:]
	}
	return text
}

// cutProperty splits "name=value". As in Java, a colon or a blank may stand for the equals sign.
func cutProperty(s string) (name, value string, ok bool) {
	s = strings.TrimSpace(s)
	i := strings.IndexAny(s, "=: \t")
	if i <= 0 {
		return "", "", false
	}
	value = strings.TrimSpace(s[i:])
	if value[0] == '=' || value[0] == ':' {
		value = strings.TrimSpace(value[1:])
	}
	return s[:i], value, true
}
