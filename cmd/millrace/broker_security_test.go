// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
)

const securityGuide = "../../docs/guide/security.md"

// The first three blocks of the guide: make the files, start the broker, use it.
func TestIntegrationGuideOfSecurity(t *testing.T) {
	testkit.Program(t, "openssl")
	text, err := os.ReadFile(securityGuide)
	self, selfErr := os.Executable()
	if err = errors.Join(err, selfErr); err != nil {
		t.Fatal(err)
	}
	blocks, examples := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), 3), examplesOf(t, securityGuide)
	run := asShell(t, "")
	run(blocks[0][1])
	t.Chdir(strings.TrimSpace(run("pwd")))
	t.Setenv(runMain, "1")
	t.Setenv(envHTTPToken, "hush")
	p := start(t, self, "data", append(strings.Fields(strings.ReplaceAll(blocks[1][1], `\`, ""))[2:], "--metrics", "127.0.0.1:0")...)
	for _, e := range examples {
		if got := run("export MILLRACE_BROKERS=" + p.addr + "\n" + blocks[2][1] + e.command + " || true"); !pattern(e.want).MatchString(got) {
			t.Errorf("$ %s\nprints\n%s\nwant\n%s", e.command, got, e.want)
		}
	}
	base := regexp.MustCompile(`url=(\S+)/metrics`).FindStringSubmatch(p.stderr.String())[1]
	for ask, want := range map[[2]string]int{{"/metrics", "hush"}: 200, {"/metrics", "x"}: 401, {"/healthz", ""}: 200} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, base+ask[0], http.NoBody)
		req.Header.Set("Authorization", "Bearer "+ask[1])
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%q: status %d, want %d", ask, resp.StatusCode, want)
		}
	}
	_, _ = p.cmd.Process.Kill(), p.cmd.Wait()
}

func TestFlagsThatWouldLeaveAWayInAreRefused(t *testing.T) {
	t.Setenv(envHTTPToken, "")
	for args, want := range map[string]string{
		"--sasl=":                "is empty",
		"--admin admin":          "needs a listener that authenticates",
		"--tls-client-ca ca.pem": "need --tls-cert",
		"--sasl PLAIN --registry --registry-listen 127.0.0.1:0": "its registry must",
	} {
		cmd := newBroker()
		cmd.SetArgs(strings.Fields("--listen 127.0.0.1:0 " + args))
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", args, err, want)
		}
	}
	for addr, allowed := range map[string]bool{"[::]:9095": false, "127.0.0.1:9095": true} {
		if _, err := new(brokerFlags).guardHTTP([]broker.Endpoint{{Authenticates: true}}, addr); (err == nil) != allowed {
			t.Errorf("metrics at %s without a token: %v", addr, err)
		}
	}
}

func TestValuesOfTheFileHaveJavasEscapes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	text := `log.dirs=C:\new\\
AbCd==
super.users=User\:CN\=a\\,\u00e4;\
  User:b\`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var cfg broker.Config
	_, err := readProperties(&cfg, file)
	if err == nil || strings.Contains(err.Error(), "AbCd") || cfg.Dir != `C:\new\\` || !slices.Equal(cfg.SuperUsers, []string{"User:CN=a\\,\u00e4", "User:b"}) {
		t.Errorf("folder %s, super users %q, %v", cfg.Dir, cfg.SuperUsers, err)
	}
}
