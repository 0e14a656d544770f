// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
)

func TestFlagsOfACluster(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\ufeff0123456789abcdef\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(envClusterSecret, "from the environment")
	for args, want := range map[string]string{
		"--cluster 127.0.0.1,127.0.0.2 --node-id 2":                         `127.0.0.2:9092 "from the environment" 0`,
		"--cluster 127.0.0.1 --listen :1 --cluster-secret-file " + secret:   `:1 "0123456789abcdef" 0`,
		"--cluster a,b --cluster-addr b --set default.replication.factor=2": `b:9092 "from the environment" 2`,
		"--cluster a,b --cluster-addr b --cluster-listen 0.0.0.0:9093":      `0.0.0.0:9092`,
		"--cluster 127.0.0.1,127.0.0.2":                                     "are all on this machine",
		"--cluster ,":                                                       "--cluster is empty",
		"--cluster a --data=":                                               "--cluster needs --data",
		"--rack a":                                                          "--rack needs --cluster",
		"--set default.replication.factor=3":                                "without --cluster",
	} {
		var cfg broker.Config
		var flags brokerFlags
		f := pflag.NewFlagSet("broker", pflag.ContinueOnError)
		flags.register(f, &cfg)
		if err := f.Parse(strings.Fields("--data d " + args)); err != nil {
			t.Fatal(err)
		}
		err := flags.configure(t.Context(), &cfg, f)
		got := fmt.Sprintf("%s %q %d", cfg.Listen, cfg.Cluster.Secret, cfg.Cluster.Replicas)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", args, got, want)
		}
	}
}
