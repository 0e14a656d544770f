// SPDX-License-Identifier: Apache-2.0

package state_test

import (
	"fmt"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

func ExampleKeyValueCoreOf() {
	db, _ := state.Memory().Open("task")
	defer db.Close()
	base, _ := db.Base("counts")
	counts := state.OpenKeyValue("counts", serde.String, serde.Int64, base, state.Options{})
	fmt.Println(state.KeyValueCoreOf(state.CoreOf(counts)).CheckRow([]byte("ann"), []byte{0, 0, 0, 7}))
	// Output: decode value: int64: length 4, want 8
}
