// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func TestCardsThatAreTriedOut(t *testing.T) {
	d := testdriver.New(t, topology())
	d.Pipe(topic.JSON[string, cep.Rule](rules.Topic), processor.Record[string, cep.Rule]{
		Key: "card-test", Value: cep.Rule{Pattern: "small{3} -> !refund -> large within 10m skip past last"},
	})
	for second, p := range []struct {
		card   string
		amount float64
	}{
		{"c1", 1}, {"c2", 1}, {"c1", 2}, {"c2", 2}, {"c1", 30}, {"c1", 1}, {"c2", 3}, {"c2", -3}, {"c1", 900}, {"c2", 900},
	} {
		d.Pipe(Payments, processor.Record[string, Payment]{Key: p.card, Value: Payment{p.amount}, Timestamp: int64(second) * 1000})
	}
	got := d.ReadAll(Suspicious)
	if len(got) != 1 || got[0].Key != "c1" {
		t.Fatalf("got %+v, want card c1", got)
	}
	if diff := cmp.Diff(Alert{"card-test", 1, []float64{1, 2, 1, 900}}, got[0].Value); diff != "" {
		t.Error(diff)
	}
}
