// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

func TestALagThatIsUnknownInAPartitionIsALowerBound(t *testing.T) {
	var out strings.Builder
	if err := writeProgress(&out, &groups.Progress{Lag: 7, Unknown: 1}); err != nil {
		t.Fatal(err)
	}
	if want := "lag          at least 7: unknown in 1 partition\n"; !strings.Contains(out.String(), want) {
		t.Errorf("the output is\n%swant %s", out.String(), want)
	}
}
