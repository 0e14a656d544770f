// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/getkin/kin-openapi/openapi3"

	"github.com/millrace/millrace/internal/testkit"
)

// startSQLConsole runs "millrace console" for a shop, and returns its address.
func startSQLConsole(t *testing.T, s *shop, flags ...string) string {
	t.Helper()
	flags = append(flags, "--brokers", s.BrokerAddr(), "--http", s.ConsoleURL(), "--listen", "127.0.0.1:0")
	cmd := exec.CommandContext(t.Context(), testkit.Command(t), append([]string{"console"}, flags...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "MILLRACE_HTTP_TOKEN="), t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context kills it
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(strings.TrimSpace(strings.TrimPrefix(line, "console at ")), "/") + "/"
}

// runSQL enters a statement, and waits until the page has a text.
func (b *browser) runSQL(statement, want string) {
	b.t.Helper()
	b.run(chromedp.Evaluate[chromedp.Void](`{const area = document.querySelector("textarea"); area.value = ` + strconv.Quote(statement) + `;
		area.dispatchEvent(new KeyboardEvent("keydown", {key: "Enter", ctrlKey: true}))}`))
	b.await(`document.body.innerText.includes(` + strconv.Quote(want) + `)`)
}

func TestThePageOfSQLShowsWholeResultsOrSaysWhyNot(t *testing.T) {
	s := openShop(t, "")
	address, b := startSQLConsole(t, s, "--max-rows", "2000"), openBrowser(t)
	const series = "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT n FROM r"
	for _, width := range []int64{390, 1280} {
		b.show(address+"#/sql", `document.body.innerText.includes("window_start")`, width, "sql")
		b.run(chromedp.Evaluate[chromedp.Void](`document.querySelector("[aria-label=Tables] button").click()`))
		b.await(`document.querySelector("[aria-label=Result]")?.innerText.includes(` + strconv.Quote(markup) + `)`)
		b.runSQL(`SELECT key, value, 9007199254740993 AS big, 2.0 AS real, NULL AS "<b>none</b>" FROM "by-customer"`, "9007199254740993")
		b.await(`["4 rows", "2.0", "NULL", "<b>none</b>"].every(text => document.body.innerText.includes(text))`)
		b.picture("sql-result-" + strconv.FormatInt(width, 10))
		if b.run(chromedp.Title()) == "run" {
			t.Error("markup in a result has run")
		}
	}
	b.runSQL(series+" LIMIT 1500", "The first 1,000 of 1,500 rows")
	b.runSQL(series+" WHERE n < 0", "Cancel")
	b.run(chromedp.Evaluate[chromedp.Void](`[...document.querySelectorAll("button")].find(b => b.innerText == "Cancel").click()`))
	b.runSQL("SELECT 6 * 7007", "42042")
	b.check()

	for statement, want := range map[string]string{series: "raise --max-rows", `DELETE FROM "by-item"`: "the stores are read-only"} {
		b.runSQL(statement, want)
		b.await(`!document.querySelector("[aria-label=Result]")`)
	}

	b.open(s.ConsoleURL() + "#/sql") // an application has no SQL of its own
	b.await(`document.querySelector("nav") && !document.querySelector("nav").innerText.includes("SQL")`)
}

func TestSQLNeedsTheApplicationsToken(t *testing.T) {
	const token = "s3cret"
	address := startSQLConsole(t, openShop(t, token), "--http-token", token)
	doc := description(t, openWith(t, shopTopology(), "").ConsoleURL())
	for _, c := range []struct {
		token, site string
		status      int
	}{
		{token, "same-origin", http.StatusOK},
		{"wrong", "same-origin", http.StatusUnauthorized},
		{token, "cross-site", http.StatusForbidden},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address+"api/sql", strings.NewReader(`{"statement":"SELECT * FROM [by-item]"}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+c.token)
		req.Header.Set("Sec-Fetch-Site", c.site)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		var body any
		if resp.StatusCode != c.status {
			t.Errorf("%+v: status %d", c, resp.StatusCode)
		} else if c.status == http.StatusOK {
			if err = json.NewDecoder(resp.Body).Decode(&body); err == nil {
				err = doc.ValidateSchemaJSON(doc.Components.Schemas["SQLResult"].Value, body, openapi3.EnableJSONSchema2020())
			}
		}
		resp.Body.Close()
		if err != nil {
			t.Error(err)
		}
	}
}
