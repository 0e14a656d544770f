// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

const properties = `# a comment
! another
num.partitions = 5
log.retention.\
hours: 2

max.connections=50
node.id 9
group.consumer.session.timeout.ms=46000
`

func TestConfigFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	// as a text editor of Windows saves it
	if err := os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(properties, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	var cfg broker.Config
	var flags brokerFlags
	f := pflag.NewFlagSet("broker", pflag.ContinueOnError)
	flags.register(f, &cfg)
	if err := f.Parse([]string{"--config", file, "--partitions", "6", "--set", "max.connections=60", "--set", "connections.max.idle.ms=1000"}); err != nil {
		t.Fatal(err)
	}
	if err := flags.configure(t.Context(), &cfg, f); err != nil {
		t.Fatal(err)
	}
	if cfg.NumPartitions != 6 || cfg.NodeID != 9 || cfg.MaxConnections != 60 || cfg.IdleTimeout != time.Second || cfg.ConsumerSessionTimeout != 46*time.Second {
		t.Errorf("partitions %d, want 6 of the flag; node %d, want 9 of the file; connections %d, want 60 of --set; idle %v; session %v",
			cfg.NumPartitions, cfg.NodeID, cfg.MaxConnections, cfg.IdleTimeout, cfg.ConsumerSessionTimeout)
	}
	if err := os.WriteFile(file, []byte(properties+"num.io.threads=8\nconfig.providers=file\nnonsense\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := flags.configure(t.Context(), &cfg, f)
	if err == nil || !strings.Contains(err.Error(), ":11: config.providers=file is not supported") || !strings.Contains(err.Error(), ":12: want name=value") ||
		strings.Contains(err.Error(), "num.io.threads") || !slices.Equal(flags.ignored, []string{"num.io.threads"}) {
		t.Errorf("a file with two mistakes: %v", err)
	}
}

func TestAValueIsNeverTakenForAName(t *testing.T) {
	for line, want := range map[string]string{"a.b x=y": "x=y", "a.b\t= x:y": "x:y", " a.b:=": "=", "a.b =": ""} {
		if name, value, ok := cli.CutProperty(line); name != "a.b" || value != want || !ok {
			t.Errorf("cli.CutProperty(%q) = %q, %q, %v; want a.b and %q", line, name, value, ok, want)
		}
	}
}

// The command creates topics as Apache Kafka does, unless a flag, the file or --set says otherwise.
func TestTopicsAreCreatedByDefault(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("auto.create.topics.enable=false\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		args []string
		want bool
	}{
		{nil, true},
		{[]string{"--auto-create=false"}, false},
		{[]string{"--config", file}, false},
		{[]string{"--config", file, "--auto-create"}, true},
		{[]string{"--set", "auto.create.topics.enable=false"}, false},
	} {
		var cfg broker.Config
		var flags brokerFlags
		f := pflag.NewFlagSet("broker", pflag.ContinueOnError)
		flags.register(f, &cfg)
		if err := errors.Join(f.Parse(tt.args), flags.configure(t.Context(), &cfg, f)); err != nil || cfg.AutoCreateTopics != tt.want {
			t.Errorf("%q: topics are created: %v, %v; want %v", tt.args, cfg.AutoCreateTopics, err, tt.want)
		}
	}
}
