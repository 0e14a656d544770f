// SPDX-License-Identifier: Apache-2.0

package suggest_test

import (
	"testing"

	"github.com/millrace/millrace/internal/app/suggest"
)

func TestOnlyANameThatIsNearIsFound(t *testing.T) {
	known := []string{"topic", "topics", "tasks.max", "errors.tolerance"}
	for word, want := range map[string]string{
		"Topics": "topics", "topci": "topic", "task.max": "tasks.max", "error.tolerence": "errors.tolerance", "url": "", "": "",
	} {
		if got := suggest.Of(word, known); got != want {
			t.Errorf("Of(%q) = %q, want %q", word, got, want)
		}
	}
}
