// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestEachBundledPluginIsFoundByItsNamesAndExplainsItsOptions(t *testing.T) {
	all := bundledPlugins()
	for _, p := range all {
		for _, name := range append([]string{p.Class()}, p.Aliases...) {
			if found, err := all.Find(name, p.Kind()); err != nil || found.Class() != p.Class() {
				t.Errorf("Find(%q) = %s, %v; want %s", name, found.Class(), err, p.Class())
			}
		}
		for _, o := range p.Options() {
			if kind := p.Kind(); o.Doc == "" && (kind == connect.KindSource || kind == connect.KindSink) {
				t.Errorf("%s does not explain %s", p.Class(), o.Name)
			}
		}
	}
}

func TestAWorkerTakesAFileThroughATransformIntoAnother(t *testing.T) {
	t.Setenv("MILLRACE_HTTP_PASSWORD", "secret")
	dir := t.TempDir()
	in, out := filepath.Join(dir, "in.csv"), filepath.Join(dir, "out.jsonl")
	if err := os.WriteFile(in, []byte("id;name\n1;Ada\n2;Grace\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	printed, stdout := io.Pipe()
	root, ended := newRoot(new(cli.Flags)), make(chan error, 1)
	root.SetArgs([]string{"connect", "--brokers", connecttest.Broker(t).Addr, "--listen", ":0", "--http-user", "me"})
	root.SetOut(stdout)
	root.SetErr(t.Output())
	go func() {
		err := root.ExecuteContext(ctx)
		stdout.CloseWithError(err)
		ended <- err
	}()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the command ends with %v", err)
		}
	}()
	line, err := bufio.NewReader(printed).ReadString('\n')
	addr, ok := strings.CutPrefix(strings.TrimSpace(line), "connect at http://127.0.0.1:")
	if !ok {
		t.Fatalf("it prints %q, %v", line, err)
	}
	for _, tt := range []struct {
		login, body string
		want        int
	}{
		{"", "{}", http.StatusUnauthorized},
		{"me:secret@", fmt.Sprintf(`{"name":"in","config":{"connector.class":"file","path":%q,"topic":"people"}}`, in), http.StatusCreated},
		{"me:secret@", fmt.Sprintf(`{"name":"out","config":{"connector.class":"file","path":%q,"topics":"people","transforms":"t",
			"transforms.t.type":"org.apache.kafka.connect.transforms.ReplaceField$Value","transforms.t.exclude":"id"}}`, out), http.StatusCreated},
	} {
		resp, err := http.Post("http://"+tt.login+"127.0.0.1:"+addr+"/connectors", "application/json", strings.NewReader(tt.body))
		if err != nil {
			t.Fatal(err)
		}
		answer, _ := io.ReadAll(resp.Body)
		if resp.Body.Close(); resp.StatusCode != tt.want {
			t.Fatalf("%s: %d %s, want %d", tt.body, resp.StatusCode, answer, tt.want)
		}
	}
	connecttest.Await(t, "the sink's file", func() error {
		if text, _ := os.ReadFile(out); string(text) != "{\"name\":\"Ada\"}\n{\"name\":\"Grace\"}\n" {
			return fmt.Errorf("it has %q", text)
		}
		return nil
	})
}
