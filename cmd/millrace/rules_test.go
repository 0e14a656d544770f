// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

const rulesGuide = "../../docs/guide/rules.md"

// The example fraud takes rules from a shell, as the guide says.
func TestGuideOfRules(t *testing.T) {
	program, brokers, console := testkit.Build(t, "examples/fraud"), newBrokerOverTCP(t), testkit.FreeAddr(t)
	t.Setenv("MILLRACE_HTTP", console)
	run := asShell(t, brokers)
	run("millrace topics create payments suspicious --partitions 3 && ln -s " + program + " fraud")
	fraud := exec.CommandContext(t.Context(), program, "--brokers", brokers, "--data", t.TempDir())
	if err := fraud.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = fraud.Wait() }) // the end of the test has killed it
	testkit.Until(t, "fraud is ready", func() bool {
		resp, err := http.Get("http://" + console + "/readyz") //nolint:noctx // of this test's own server
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	for _, e := range examplesOf(t, rulesGuide) {
		if got := run(e.command); !pattern(e.want).MatchString(got) {
			t.Errorf("$ %s\nprints\n%s\nwant\n%s", e.command, got, e.want)
		}
	}

	for command, want := range map[string]string{
		"publish r 'small within 1m' --brokers " + newBrokerOverTCP(t): "but the application at --http runs on cluster",
		"publish r 'small within 1m' --from -1h":                       "pass --timestamp",
		"publish r 'x within 1m' --condition 'x=event.amount > 5'":     "no language",
		"publish r 'x within 1m' --condition 'event.amount >= 5'":      "want a name, = and an expression",
		"publish card-test 'small within 1m' --version 3":              "must be higher than 3",
		"publish '' 'small within 1m'":                                 "the key is the rule's name",
		"remove nothing":                                               `there is no rule "nothing"`,
		"list --detection other":                                       "the application has cards",
		"try r 'small ->' -- ./fraud":                                  "the rule is rejected",
		"try r 'small within 1m' -- sh":                                "might ignore its flags",
	} {
		if got := run("millrace rules " + command); !strings.Contains(got, want) || !strings.Contains(got, "error: exit status") {
			t.Errorf("$ millrace rules %s\nprints\n%s\nwant a failure with %q", command, got, want)
		}
	}
	if got := run(`millrace consume fraud-rules --exit --format '%k\n'`); got != strings.Repeat("card-test\n", 3) {
		t.Errorf("the topic has the records\n%s\nwant only the three accepted ones", got)
	}
	if got, want := run("millrace rules publish old 'small within 1m' --timestamp 1000"), "old: version 1 holds from 1970-01-01T00:00:01.000Z\n"; got != want {
		t.Errorf("a backfill prints %q, want %q", got, want)
	}
}
