// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

const commandsTopic = allowed + "commands"

// commands are those of the program millrace, as clients of a secured broker.
type commands struct {
	*secured
	exe string
}

func (c commands) test(t *testing.T) {
	const password = " --user shop --password shop-secret"
	cert := c.site.CA.Issue(t, shop)
	ssl, sasl := " --ca "+c.site.CA.File+" -b "+c.addrs["SSL"], " --ca "+c.site.CA.File+" -b "+c.addrs["SASL_SSL"]
	byProvider := " --token-url " + c.site.Provider.TokenURL
	c.allowRegistry(t)
	for _, login := range []string{
		sasl + password,
		sasl + password + " --sasl-mechanism SCRAM-SHA-256",
		sasl + password + " --sasl-mechanism SCRAM-SHA-512",
		sasl + password + byProvider,
		sasl + " --token-file " + fileOf(t, c.site.Provider.Token(shop)),
		ssl + " --cert " + cert.CertFile + " --key " + cert.KeyFile,
	} {
		c.ends(t, "produce "+commandsTopic+login, 0, "")
		c.ends(t, "consume --exit "+commandsTopic+login, 0, "a line")
		c.serves(t, "console"+login, "GET /api/topics/"+commandsTopic+"/records", "", "a line")
		c.serves(t, "registry"+login, "POST /subjects/"+rand.Text()+"/versions", `{"schema":"\"int\""}`, `"id":1`)
	}

	c.ends(t, "topics list --user shop --password wrong"+sasl, 1, "SASL_AUTHENTICATION_FAILED")
	c.ends(t, "topics list --user shop --password wrong"+sasl+byProvider, 1, "invalid_client")
	c.ends(t, "topics list --sasl-mechanism OAUTHBEARER --password wrong"+sasl, 1, "rejects the token")
	c.ends(t, "topics list"+sasl, 3, "--user")
	c.ends(t, "topics list"+ssl, 3, "--cert")
	c.ends(t, "topics list -b "+c.addrs["SASL_SSL"]+password, 3, "add --tls")
	c.ends(t, "topics list --tls -b "+c.addrs["SASL_PLAINTEXT"]+password, 3, "does not speak TLS")

	login := sasl + password
	c.ends(t, "produce visible"+login, 1, "may not WRITE the topic")
	c.ends(t, "consume visible"+login, 1, "may not READ the topic")
	for _, line := range []string{
		"produce hidden", "consume hidden", "consume --group hidden " + commandsTopic,
		"topics describe hidden", "topics create other", "topics delete visible", "groups describe hidden", "registry --listen 127.0.0.1:0 --topic hidden",
	} {
		c.ends(t, line+login, 1, "AUTHORIZATION_FAILED")
	}
	// The user may describe these topics, but neither their configs nor the cluster.
	c.ends(t, "topics list"+login, 0, visible)
	c.ends(t, "topics describe visible"+login, 1, "PARTITION")
	c.ends(t, "groups list"+login, 0, "")
	c.serves(t, "console"+login, "GET /api/topics", "", `"visible"`)
	c.serves(t, "console"+login, "GET /api/topics/visible", "", `"partitions"`)
	c.serves(t, "console"+login, "GET /api/topics/visible/records", "", "AUTHORIZATION_FAILED")
}

// allowRegistry grants the rights that docs/guide/registry.md names.
func (c commands) allowRegistry(t *testing.T) {
	allow := func(ops ...kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:" + shop).Operations(ops...).ResourcePatternType(kadm.ACLPatternLiteral)
	}
	securetest.CreateACLs(t, c.admin, allow(kadm.OpWrite).TransactionalIDs("millrace-registry-_schemas"),
		allow(kadm.OpCreate, kadm.OpDescribeConfigs, kadm.OpRead, kadm.OpWrite).Topics("_schemas"))
}

// ends runs a command, and checks its exit code and that it prints a text.
func (c commands) ends(t *testing.T, line string, code int, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.exe, strings.Fields(line)...)
	cmd.Stdin = strings.NewReader("a line\n")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) {
		t.Errorf("millrace %s: %v, want exit code %d and %q:\n%s", line, err, code, want, out)
	}
}

// serves runs a server for one request, and checks that the answer has a text.
func (c commands) serves(t *testing.T, line, request, body, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	cmd := exec.CommandContext(ctx, c.exe, strings.Fields(line+" --listen 127.0.0.1:0")...)
	defer func() { cancel(); _ = cmd.Wait() }()
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	must(t, cmp.Or(err, cmd.Start()))
	first, err := bufio.NewReader(stdout).ReadString('\n')
	must(t, err)
	_, url, _ := strings.Cut(strings.TrimRight(first, "/\n"), " at ")
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, url+path, strings.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	if answer, err := io.ReadAll(resp.Body); !strings.Contains(string(answer), want) {
		t.Errorf("millrace %s: %s: %s, %v; want %q", line, request, answer, err, want)
	}
}
