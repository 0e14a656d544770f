// SPDX-License-Identifier: Apache-2.0

package statusline_test

import (
	"os"
	"testing"

	"github.com/millrace/millrace/internal/app/statusline"
)

func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if statusline.IsTerminal(f) {
		t.Errorf("IsTerminal(%s) = true", os.DevNull)
	}
}
