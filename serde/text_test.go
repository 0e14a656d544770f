// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"math"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/serde"
)

type place struct {
	City string `json:"city"`
	Zip  int    `json:"zip"`
}

type secret struct{ n int }

func TestValuesAreShownAsJSONAndReadFromText(t *testing.T) {
	id := uuid.MustParse("0192f0c1-2b3c-7d4e-8f50-112233445566")
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	shown(t, serde.String, "a <b> \"c\"", `"a <b> \"c\""`, `a <b> "c"`)
	shown(t, serde.String, "", `""`, "")
	shown(t, serde.String, "\xff", `{"$bytes":"/w=="}`, "\xff")
	shown(t, serde.Bytes, []byte("{}"), `"{}"`, "{}")
	shown(t, serde.Int64, math.MaxInt64, "9223372036854775807", "9223372036854775807")
	shown(t, serde.Int8, -5, "-5", "-5")
	shown(t, serde.Bool, true, "true", "true")
	shown(t, serde.UUID, id, `"`+id.String()+`"`, id.String())
	shown(t, serde.Time, noon, `"2026-01-02T12:00:00Z"`, "2026-01-02T12:00:00Z")
	shown(t, serde.Float64, math.Inf(1), `{"$bytes":"f/AAAAAAAAA="}`, `{"$bytes":"f/AAAAAAAAA="}`)
	shown(t, serde.JSON[place](), place{"Ulm", 89073}, `{"city":"Ulm","zip":89073}`, ` {"city": "Ulm", "zip": 89073}`)
	shown(t, of[place](t), place{"Ulm", 89073}, `{"city":"Ulm","zip":89073}`, `{"zip":89073,"city":"Ulm"}`)
	shown(t, of[*durationpb.Duration](t), durationpb.New(time.Second), `"1s"`, "1s")
}

func of[T any](t *testing.T) serde.Serde[T] {
	t.Helper()
	s, err := serde.For[T]()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// shown checks that v is shown as JSON, and that text has its bytes.
func shown[T any](t *testing.T, s serde.Serde[T], v T, want, text string) {
	t.Helper()
	b, err := s.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := serdeconv.Text(s).ToJSON(b); string(got) != want || err != nil {
		t.Errorf("%s: ToJSON(%q) = %s, %v, want %s", s.Name, b, got, err, want)
	}
	if got, err := serdeconv.Text(s).FromText(text); string(got) != string(b) || err != nil {
		t.Errorf("%s: FromText(%q) = %q, %v, want %q", s.Name, text, got, err, b)
	}
}

func TestTextsThatAreNoValuesAreRefused(t *testing.T) {
	for text, s := range map[string]serdecore.Text{
		"twelve":         serdeconv.Text(serde.Int64),
		"300":            serdeconv.Text(serde.Int8),
		`{"town":"Ulm"}`: serdeconv.Text(of[place](t)),
		"":               serdeconv.Text(serde.UUID),
	} {
		if b, err := s.FromText(text); err == nil {
			t.Errorf("FromText(%q) = %q, and no error", text, b)
		}
	}
	if got, err := serdeconv.Text(serde.Int64).ToJSON([]byte("abc")); err == nil {
		t.Errorf("three bytes are the number %s", got)
	}
}

func TestATypeWithoutJSONIsShownInBytes(t *testing.T) {
	s := serde.Serde[secret]{
		Name:   "hidden",
		Append: func(dst []byte, v secret) ([]byte, error) { return append(dst, byte(v.n)), nil },
		Decode: func(src []byte) (secret, error) { return secret{int(src[0])}, nil },
	}
	shown(t, s, secret{7}, `{"$bytes":"Bw=="}`, `{"$bytes":"Bw=="}`)
}

func TestBytesOfAnUnknownEncodingAreGuessed(t *testing.T) {
	for src, want := range map[string]string{
		`{"a": 1}`: `{"a":1}`, "12": "12", "hello": `"hello"`, "": `""`, "\x00\x01": `{"$bytes":"AAE="}`,
	} {
		if got, err := serdecore.Guess.ToJSON([]byte(src)); string(got) != want || err != nil {
			t.Errorf("ToJSON(%q) = %s, %v, want %s", src, got, err, want)
		}
	}
	if got, err := serdecore.Guess.ToJSON(nil); string(got) != "null" || err != nil {
		t.Errorf("ToJSON(nil) = %s, %v", got, err)
	}
}
