// SPDX-License-Identifier: Apache-2.0

package topic_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// written is a record, and what it should be.
type written struct {
	key, value       []byte
	err              error
	wantKey, wantVal string
}

func encode[K, V any](t topic.Topic[K, V], key K, value V, wantKey, wantVal string) written {
	if err := t.Err(); err != nil {
		return written{err: err}
	}
	k, kerr := t.KeySerde().Encode(key)
	v, verr := t.ValueSerde().Encode(value)
	return written{k, v, errors.Join(kerr, verr), wantKey, wantVal}
}

func TestRecordsAsOtherProgramsWriteThem(t *testing.T) {
	type place struct {
		Region string `json:"region"`
		Shop   int    `json:"shop"`
	}
	in := window.Key[string]{Key: "ann", Start: 60_000, End: 120_000}
	session := window.SessionKey[string]{Key: "ann", Start: 1, End: 2}
	for name, tt := range map[string]written{
		"JSON with a string":  encode(topic.JSON[string, place]("t"), "ann", place{"eu", 7}, "ann", `{"region":"eu","shop":7}`),
		"JSON with a number":  encode(topic.JSON[int32, []int]("t"), 258, []int{1, 2}, "\x00\x00\x01\x02", `[1,2]`),
		"JSON with a struct":  encode(topic.JSON[place, int]("t"), place{"eu", 7}, 1, `{"region":"eu","shop":7}`, "1"),
		"JSON without a key":  encode(topic.JSON[topic.NoKey, string]("t"), topic.NoKey{}, "a", "", `"a"`),
		"a window":            encode(topic.Windowed[string, string]("t", time.Minute), in, "v", "ann\x00\x00\x00\x00\x00\x00\xea\x60", "v"),
		"a session":           encode(topic.Sessions[string, string]("t"), session, "v", "ann"+strings.Repeat("\x00", 7)+"\x02"+strings.Repeat("\x00", 7)+"\x01", "v"),
		"a window, with JSON": encode(topic.Windowed[string, place]("t", time.Minute).Values(serde.JSON[place]()), in, place{}, "ann\x00\x00\x00\x00\x00\x00\xea\x60", `{"region":"","shop":0}`),
	} {
		if tt.err != nil || string(tt.key) != tt.wantKey || string(tt.value) != tt.wantVal {
			t.Errorf("%s: %q %q, %v; want %q %q", name, tt.key, tt.value, tt.err, tt.wantKey, tt.wantVal)
		}
	}
}

func TestTopicsWithoutAnEncodingInJSON(t *testing.T) {
	type secret struct {
		Shop  int
		Token string `json:"-"`
	}
	for _, tt := range []struct {
		err  error
		want string
	}{
		{topic.JSON[string, chan int]("jobs").Err(), `topic "jobs": values: serde: no encoding for chan int: chan int is of kind chan`},
		{topic.JSON[secret, int]("jobs").Err(), `topic "jobs": keys: serde: no encoding for topic_test.secret: topic_test.secret.Token is not encoded, but a key must include all its fields`},
		{topic.JSON[map[string]int, int]("jobs").Err(), `topic "jobs": keys: serde: no encoding for map[string]int: a map is not canonical as a key`},
	} {
		if tt.err == nil || tt.err.Error() != tt.want {
			t.Errorf("got %v\nwant %s", tt.err, tt.want)
		}
	}
	if site := topicdef.Erase(topic.JSON[string, int]("t")).Site(); !strings.Contains(site, "json_test.go:") {
		t.Error(site)
	}
}
