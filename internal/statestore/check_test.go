// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

func ExampleKeyValueCoreOf() {
	db, _ := statestore.Memory().Open("task")
	defer db.Close()
	base, _ := db.Base("counts")
	counts := statestore.OpenKeyValue("counts", serde.String, serde.Int64, base, statestore.Options{})
	fmt.Println(statestore.KeyValueCoreOf(statestore.CoreOf(counts)).CheckRow([]byte("ann"), []byte{0, 0, 0, 7}))
	// Output: decode value: int64: length 4, want 8
}
