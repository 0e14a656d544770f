// SPDX-License-Identifier: Apache-2.0

package topic_test

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

func TestUnkeyedReadsAnyKeyAndWritesNone(t *testing.T) {
	_, file, line, _ := runtime.Caller(0)
	lines := topic.Unkeyed[string]("lines")
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	if want := file + ":" + strconv.Itoa(line+1); topicdef.Erase(lines).Site() != want {
		t.Errorf("Site = %q, want %q", topicdef.Erase(lines).Site(), want)
	}
	for _, key := range [][]byte{nil, {}, []byte("any")} {
		if _, err := lines.KeySerde().Decode(key); err != nil {
			t.Errorf("a key of %q is refused: %v", key, err)
		}
	}
	if b, err := lines.KeySerde().Encode(topic.NoKey{}); b != nil || err != nil {
		t.Errorf("the key is written as %q, %v, want a null", b, err)
	}
}

func TestNoKeyReadsAnyKeyInEachKindOfTopic(t *testing.T) {
	for name, keys := range map[string]serde.Serde[topic.NoKey]{
		"Of":       topic.Of[topic.NoKey, string]("t").KeySerde(),
		"JSON":     topic.JSON[topic.NoKey, string]("t").KeySerde(),
		"Matching": topic.Matching[topic.NoKey, string]("t.*").KeySerde(),
	} {
		for _, key := range [][]byte{nil, {}, []byte("any")} {
			if _, err := keys.Decode(key); err != nil || !keys.Nullable() {
				t.Errorf("%s refuses the key %q: %v", name, key, err)
			}
		}
	}
	if b, err := topic.JSON[topic.NoKey, string]("t").KeySerde().Encode(topic.NoKey{}); b != nil || err != nil {
		t.Errorf("JSON writes the key as %q, %v, want a null", b, err)
	}
}
