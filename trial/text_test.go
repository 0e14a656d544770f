// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/trial"
)

func ExampleReport() {
	fmt.Println(trial.Report{Application: "shop", Records: 12, Results: []trial.Result{
		{Name: "fees", Equal: 9, Changed: 1, Pending: 2, Examples: []trial.Difference{
			{Kind: trial.Changed, Key: []byte(`"ann"`), Timestamp: 1_800_000_000_000, Deployed: []byte("51"), New: []byte("2")},
		}},
		{Name: "totals", Store: true, Skipped: "the deployed version does not have it"},
	}})
	// Output:
	// Trial of shop over 12 input records
	//
	// RESULT      ROWS     EQUAL  CHANGED  MISSING  ADDED  PENDING  OUTSIDE
	// topic fees  records  9      1        0        0      2        0
	//
	// topic fees:
	//   changed "ann" at 2027-01-15T08:00:00Z
	//     deployed  51
	//     new       2
	//
	// store totals is not compared: the deployed version does not have it
	//
	// 1 of 10 compared rows differ. Pending rows: 2. Topics and stores not compared: 1.
}

func TestLongValuesAreShownAroundTheirDifferenceWithoutControlCharacters(t *testing.T) {
	long := strings.Repeat("x", 5000)
	text := trial.Report{Results: []trial.Result{{Examples: []trial.Difference{
		{Key: []byte("\"\u009b2J\""), Deployed: []byte(long + "old" + long), New: []byte(long + "new" + long)},
	}}}}.String()
	if len(text) > 1000 || !strings.Contains(text, "xoldx") || !strings.Contains(text, "xnewx") || strings.Contains(text, "\u009b") {
		t.Errorf("the report is %q", text)
	}
}
