// SPDX-License-Identifier: Apache-2.0

package transform_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/connect/transform"
)

func ExamplePlugins() {
	c, err := slices.Concat(file.Plugins(), transform.Plugins()).Build("orders", map[string]string{
		"connector.class": "file", "path": "orders.jsonl", "topic": "orders",
		"transforms": "mask", "transforms.mask.type": "MaskField$Value", "transforms.mask.fields": "card",
	})
	if err != nil {
		panic(err)
	}
	step, _ := c.Steps(context.Background())
	r := connect.Record{Value: []byte(`{"total":12.50,"card":"4111"}`)}
	keep, err := step(&r)
	fmt.Println(string(r.Value), keep, err)
	// Output: {"total":12.50,"card":""} true <nil>
}
