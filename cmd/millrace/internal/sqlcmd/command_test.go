// SPDX-License-Identifier: Apache-2.0

package sqlcmd_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/sqlcmd"
)

const token = "s3cret"

// startApplication serves the store by-word, and returns its address.
func startApplication(t *testing.T) string {
	t.Helper()
	t.Setenv("MILLRACE_HTTP", "")
	t.Setenv("MILLRACE_HTTP_TOKEN", "")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer "+token:
			http.Error(w, "the token is wrong", http.StatusUnauthorized)
		case r.URL.Path == "/api/stores":
			fmt.Fprint(w, `[{"name":"by-word","kind":"keyvalue","queryable":true,"key":{"type":"string"},"valueType":"integer"},{"name":"list"}]`)
		default:
			fmt.Fprint(w, `{"key":"a,\"b\u001b","value":9007199254740993,"timestamp":1}`+"\n"+`{"key":"","value":null,"timestamp":2}`+"\n"+`{"end":true,"rows":2}`+"\n")
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestCommand(t *testing.T) {
	address := startApplication(t)
	const all = `SELECT key, value, 2.0 AS key, x'ff' AS b FROM "by-word"`
	for _, c := range []struct {
		name, in string
		args     []string
		want     string
		code     int
	}{
		{name: "a table", args: []string{all}, want: "key                   value  key  b\n" +
			`a,\"b\x1b  9007199254740993  2.0  x'ff'` + "\n" + "                       NULL  2.0  x'ff'\n"},
		{name: "CSV", args: []string{"--csv", all}, want: "key,value,key,b\n\"a,\"\"b\x1b\",9007199254740993,2.0,x'ff'\n,,2.0,x'ff'\n"},
		{name: "CSV keeps an empty row", args: []string{"--csv", "SELECT NULL AS a"}, want: "a\n\"\"\n"},
		{name: "JSON", args: []string{"--json", all}, want: `{"key":"a,\"b\u001b","value":9007199254740993,"key:2":2.0,"b":{"$bytes":"/w=="}}` + "\n" +
			`{"key":"","value":null,"key:2":2.0,"b":{"$bytes":"/w=="}}` + "\n"},
		{name: "a script", args: []string{"--csv"}, in: "-- first;\n.tables\nSELECT ';\n.x' a; SELECT\n2 b", want: "table,kind\n\"\"\"by-word\"\"\",keyvalue\na\n\";\n.x\"\nb\n2\n"},
		{name: "a script ends at an error", in: "SELECT 1 a; SELECT nothing; SELECT 2;", want: "a\n1\n", code: cli.ExitFailed},
		{name: "a script ends at .quit", in: ".quit\nSELECT 1;"},
		{name: "a limit leaves no partial result", args: []string{"--max-rows", "1", all}, code: cli.ExitFailed},
		{name: "two formats", args: []string{"--csv", "--json", all}, code: cli.ExitUsage},
		{name: "no time", args: []string{"--max-time", "0s", all}, code: cli.ExitUsage},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd, out := sqlcmd.New(), new(strings.Builder)
			cmd.SilenceUsage, cmd.SilenceErrors = true, true
			cmd.SetArgs(append([]string{"--http", address, "--http-token", token}, c.args...))
			cmd.SetIn(strings.NewReader(c.in))
			cmd.SetOut(out)
			if err := cmd.ExecuteContext(t.Context()); cli.ExitCode(err) != c.code || out.String() != c.want {
				t.Errorf("prints\n%s\nand returns %v, want\n%s\nand exit code %d", out, err, c.want, c.code)
			}
		})
	}
}

func TestPage(t *testing.T) {
	address, console := startApplication(t), new(cobra.Command)
	t.Setenv("MILLRACE_HTTP", address)
	page := sqlcmd.NewPage(console)
	if ok, err := page.Open(token); ok || err != nil {
		t.Fatalf("Open without --http = %v, %v, want false", ok, err)
	}
	if err := console.ParseFlags([]string{"--http", address, "--max-rows", "2000"}); err != nil {
		t.Fatal(err)
	}
	if ok, err := page.Open(token); !ok {
		t.Fatal(err)
	}
	defer page.Close()
	const series = "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT n FROM r"
	for statement, want := range map[string]string{
		`SELECT max(value) m FROM [by-word]`: `200 {"columns":["m"],"rows":[[9007199254740993]],"total":1}`,
		series + " LIMIT 1500":               `[999],[1000]],"total":1500}`,
		series:                               `422 {"type":"urn:millrace:limit"`,
		"DELETE FROM [by-word]":              `400 {"type":"urn:millrace:bad-request"`,
		".schema by-word":                    `["\"by-word\"","value","integer","value"]`,
	} {
		w := httptest.NewRecorder()
		page.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/api/sql", strings.NewReader(`{"statement":"`+statement+`"}`)))
		body, _ := io.ReadAll(w.Body)
		if got := fmt.Sprint(w.Code, " ", string(body)); !strings.Contains(got, want) {
			t.Errorf("%s = %.200s, want it to contain %s", statement, got, want)
		}
	}
}
