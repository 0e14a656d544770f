// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testkit/streamstest"
)

func TestGroupsShowsAndEmptiesAStreamsGroup(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "topics create lines --partitions 2")
	cl, err := f.Client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	m := streamstest.NewMember("app", "a", "lines")
	m.Instance, m.Port = new("one"), 8080
	m.Join(t, cl)
	for _, c := range []struct{ line, want string }{
		{"groups list", "app streams Stable"},
		{"groups describe app", "app-words-repartition 1 - 0 0 0"},
		{"groups members app", "localhost:8080 0_0,0_1,1_0,1_1"},
		{"groups remove-member app one", "removed a"},
		{"groups describe app", "state Empty"},
		{"groups delete app", "deleted"},
	} {
		if out := must(t, f, c.line); !strings.Contains(strings.Join(strings.Fields(out), " "), c.want) {
			t.Errorf("%s does not say %q:\n%s", c.line, c.want, out)
		}
	}
}
