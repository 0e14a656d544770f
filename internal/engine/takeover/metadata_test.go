// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"encoding/base64"
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
)

func TestMetadataOfKafkaStreams440IsRead(t *testing.T) {
	const text = "AgAAAaKrfl7+AAAAAgAAAA1maW5hbC13aW5kb3dzAAABoqt+BOAAAAAOZmluYWwtc2Vzc2lvbnMAAAGiq34VwQ=="
	want := javaMetadata{0x01a2ab7e5efe, map[string]int64{"final-windows": 0x01a2ab7e04e0, "final-sessions": 0x01a2ab7e15c1}}
	if got, ok := parseMetadata(text); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("parseMetadata() = %v, %v, want %v", got, ok, want)
	}
}

func TestMetadataOfOthersIsNotJavas(t *testing.T) {
	for _, text := range []string{"", task.NewMetadata(), "kgo-5f0c", "AgAA", "AwAAAAAAAAAB"} {
		if _, ok := parseMetadata(text); ok {
			t.Errorf("parseMetadata(%q) takes it for Java's", text)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("\x02timetime\x00\x00\x00\x01\x00\x00\x00\x01stimetime"))
	f.Add([]byte("\x02timetime\xff\xff\xff\xff\xff\xff\xff\xfftimetime"))
	f.Fuzz(func(t *testing.T, b []byte) {
		plainKey(b)
		_, ok := parseMetadata(base64.StdEncoding.EncodeToString(b))
		_, longer := parseMetadata(base64.StdEncoding.EncodeToString(append(b, 0)))
		if ok && longer {
			t.Errorf("%x is taken with and without a further byte", b)
		}
	})
}
