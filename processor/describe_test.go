// SPDX-License-Identifier: Apache-2.0

package processor_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestDescribeAPattern(t *testing.T) {
	top := processor.NewTopology("shop")
	kstream.FromPattern(top, topic.Matching[string, string](`orders-\d+`)).To(topic.Of[string, string]("all"))
	d, err := top.Describe()
	if err != nil {
		t.Fatal(err)
	}
	for format, want := range map[string]string{
		"text":    "Source: source-0 (topics: orders-\\d+)\n",
		"mermaid": "[/\"topics orders-\\d+\"/]\n",
		"dot":     `[label="topics orders-\\d+", shape=cds]`,
		"json":    `"pattern": "orders-\\d+"`,
	} {
		got, err := d.Format(format)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", format, want, got)
		}
	}
}
