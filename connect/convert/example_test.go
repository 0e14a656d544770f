// SPDX-License-Identifier: Apache-2.0

package convert_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/convert"
	"github.com/millrace/millrace/connect/file"
)

func ExamplePlugins() {
	c, err := slices.Concat(file.Plugins(), convert.Plugins()).Build("counts", map[string]string{
		"connector.class": "file", "path": "counts.txt", "topics": "counts",
		"value.converter": "org.apache.kafka.connect.converters.IntegerConverter",
	})
	if err != nil {
		panic(err)
	}
	step, _ := c.Steps(context.Background())
	r := connect.Record{Value: []byte{0, 0, 1, 0}}
	keep, err := step(&r)
	fmt.Println(string(r.Value), keep, err)
	// Output: 256 true <nil>
}
