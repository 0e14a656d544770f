// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"testing"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func TestALateCopyIsADuplicate(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream { return s.DropDuplicates("seen", 10*ms, value) }))
	for _, r := range []record{{Value: "a", Timestamp: 10}, {Value: "b", Timestamp: 21}, {Value: "a", Timestamp: 10}, {Value: "c", Timestamp: 10}} {
		d.Pipe(in, r)
	}
	equal(t, "results", values(d.ReadAll(out)), "a b c")
}

func TestARecordThatIsOlderThanAllRememberedIDsMeetsThePolicy(t *testing.T) {
	start := func(policy processor.Policy) (*testdriver.Driver, error) {
		d := testdriver.New(t, topology(func(s stream) stream { return s.DropDuplicates("seen", 10*ms, value).OnError(policy) }))
		d.Pipe(in, record{Key: "k", Value: "a", Timestamp: 10})
		d.Pipe(in, record{Key: "k", Value: "b", Timestamp: 1000})
		return d, d.PipeBytes("in", processor.Record[[]byte, []byte]{Key: []byte("k"), Value: []byte("a"), Timestamp: 10})
	}
	_, err := start(processor.Fail())
	says(t, err, "kstream.PassLate")

	d, err := start(processor.DeadLetter("dead"))
	equal(t, "error", err, nil)
	equal(t, "results", values(d.ReadAll(out)), "a b")
	equal(t, "dead letters", values(d.ReadAll(dead)), "a")
}
