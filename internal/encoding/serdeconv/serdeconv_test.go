// SPDX-License-Identifier: Apache-2.0

package serdeconv_test

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

func TestThePublicSerdeHasTheFieldsOfTheInternalOne(t *testing.T) {
	public, internal := reflect.TypeFor[serde.Serde[string]](), reflect.TypeFor[serdecore.Serde[string]]()
	if public.NumField() != internal.NumField() {
		t.Fatalf("%v has %d fields, %v has %d", public, public.NumField(), internal, internal.NumField())
	}
	for i := range public.NumField() - 1 { // the last is embedded under two names
		if a, b := public.Field(i), internal.Field(i); a.Name != b.Name || a.Type != b.Type {
			t.Errorf("field %d is %s %v in %v, and %s %v in %v", i, a.Name, a.Type, public, b.Name, b.Type, internal)
		}
	}
}

// The test driver restores the serdes of a topic for each record.
func TestRestoreAllocatesOnlyTheTwoSerdes(t *testing.T) {
	if testkit.Race() {
		t.Skip("the race detector allocates")
	}
	u := serdeconv.Erase(serde.String)
	if n := testing.AllocsPerRun(100, func() { serdeconv.Restore[string](u) }); n > 2 {
		t.Errorf("Restore allocates %v times, want at most 2", n)
	}
}

func TestEraseAcceptsOnlyASerdeOfTheType(t *testing.T) {
	type Serde[T any] struct{ serde.Serde[T] }
	text := serdecore.TypeOf[string]()
	for _, s := range []any{nil, "text", serde.Int64, &serde.String, Serde[string]{serde.String}} {
		if serdecore.Erase(text, s).Valid() {
			t.Errorf("a %T counts as a serde of strings", s)
		}
	}
	if got, err := serdeconv.Restore[string](serdecore.Erase(text, serde.String)).Encode("a"); string(got) != "a" || err != nil {
		t.Errorf("the restored serde encodes %q, %v", got, err)
	}
}
