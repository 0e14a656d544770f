// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
	_ "time/tzdata"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// stored returns what a store reads after it has written v.
func stored[T any](t *testing.T, s serde.Serde[T], v T) T {
	t.Helper()
	s = serdeconv.Lossless(s)
	b, err := s.Encode(v)
	if err = errors.Join(s.Err, err); err == nil {
		v, err = s.Decode(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func zone(t *testing.T, name string) *time.Location {
	t.Helper()
	location, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return location
}

type visit struct {
	At   time.Time
	Also []time.Time
}

func TestStoredTimesKeepTheirZones(t *testing.T) {
	winter := time.Date(2027, 1, 5, 1, 0, 0, 7, time.UTC)
	berlin := zone(t, "Europe/Berlin")
	times := []time.Time{
		winter, winter.Local(), winter.In(berlin), winter.In(time.FixedZone("", 9*3600)), winter.In(time.FixedZone("CET", 3600)),
		time.Date(1880, 1, 1, 0, 0, 0, 0, berlin), // its offset has seconds
	}
	same := func(name string, got, want time.Time) {
		t.Helper()
		if got.String() != want.String() || !got.AddDate(0, 6, 0).Equal(want.AddDate(0, 6, 0)) {
			t.Errorf("%s: %v comes back as %v", name, want, got)
		}
	}
	upgraded := serde.Upgrade(func(at time.Time) visit { return visit{At: at} })
	for _, at := range times {
		same("time", stored(t, serde.Time, at), at)
		same("opt.V", stored(t, mustFor[opt.V[visit]](t), opt.Some(visit{At: at})).Value.At, at)
		for _, s := range []serde.Serde[visit]{mustFor[visit](t), serde.JSON[visit](), upgraded} {
			got := stored(t, s, visit{at, times})
			same(s.Name, got.At, at)
			for i := range times {
				same(s.Name, got.Also[i], times[i])
			}
		}
		old, _ := serdeconv.Lossless(serde.Time).Encode(at)
		got, _ := serdeconv.Lossless(upgraded).Decode(old)
		same("before an upgrade", got.At, at)
	}
}

func TestTopicsGetPlainBytesAndStoresReadThem(t *testing.T) {
	v := visit{At: time.Unix(1, 0).In(time.FixedZone("", 3600))}
	const plain = "\x82\xa2At\xd6\xff\x00\x00\x00\x01\xa4Also\xc0"
	s := mustFor[visit](t)
	for _, tt := range []struct {
		serde serde.Serde[visit]
		want  string
	}{
		{s, plain},
		{asPlain(serdeconv.Lossless(s)), plain},
		{serdeconv.Lossless(serdeconv.Lossless(s)), "\xc1\x01\x03f\xa0\x38\x00" + plain},
	} {
		if b, err := tt.serde.Encode(v); string(b) != tt.want {
			t.Errorf("got %q, %v; want %q", b, err, tt.want)
		}
	}
	if got, err := serdeconv.Lossless(s).Decode([]byte(plain)); err != nil || !got.At.Equal(v.At) {
		t.Errorf("a row without notes: %v, %v", got, err)
	}
	v.At = v.At.UTC()
	if b, _ := serdeconv.Lossless(serde.JSON[visit]()).Encode(v); !json.Valid(b) {
		t.Errorf("JSON that loses nothing has notes: %q", b)
	}
}

func TestNotesOutliveAChangeOfTheType(t *testing.T) {
	type before struct{ A, B time.Time }
	type after struct{ New, B, A time.Time }
	v := before{time.Unix(1, 0).UTC(), time.Unix(1, 0).In(time.FixedZone("JST", 9*3600))}
	b, _ := serdeconv.Lossless(mustFor[before](t)).Encode(v)
	got, err := serdeconv.Lossless(mustFor[after](t)).Decode(b)
	if err != nil || got.A.String() != v.A.String() || got.B.String() != v.B.String() || !got.New.IsZero() {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := serdeconv.Lossless(mustFor[struct{ N int }](t)).Decode(b); err != nil {
		t.Errorf("without the times: %v", err)
	}
}

func TestATimeInAStoreCostsNoAllocation(t *testing.T) {
	s, v := serdeconv.Lossless(mustFor[visit](t)), visit{At: time.Unix(1, 0).In(zone(t, "Asia/Tokyo"))}
	var b []byte
	least := 1.0
	for range 200 { // under the race detector, a pool drops a quarter of what it gets
		least = min(least, testing.AllocsPerRun(1, func() {
			b, _ = s.Append(b[:0], v)
			_, _ = s.Decode(b)
		}))
	}
	if least > 0 {
		t.Error("it allocates")
	}
}

type (
	stats   struct{ Mean, sum int64 }
	weekday int
	base    struct{ ID int }
)

func (weekday) MarshalText() ([]byte, error) { return []byte("Monday"), nil }

func TestStoresRejectTypesThatWouldLoseData(t *testing.T) {
	_ = stats{}.sum
	type shadowed struct {
		base
		ID int
	}
	for i, tt := range []struct {
		err  error
		want string
	}{
		{serdeconv.Lossless(mustFor[stats](t)).Err, "stats.sum is not exported and would be lost: export it, or tag it `msgpack:\"-\"`"},
		{serdeconv.Lossless(mustFor[opt.V[map[string][]*stats]](t)).Err, "[][].sum is not exported"},
		{serdeconv.Lossless(serde.Upgrade(func(int) stats { return stats{} })).Err, "stats.sum is not exported"},
		{serdeconv.Lossless(mustFor[shadowed](t)).Err, `two fields named "ID"`},
		{serdeconv.Lossless(serde.JSON[opt.V[stats]]()).Err, "tag it `json:\"-\"`"},
		{serdeconv.Lossless(serde.JSON[shadowed]()).Err, `two fields named "ID"`},
		{serdeconv.Lossless(serde.JSON[stamped]()).Err, "marshalled by a field embedded in it"},
		{serdeconv.Lossless(serde.JSON[struct{ *base }]()).Err, "base is not exported"},
		{serdeconv.Lossless(serde.JSON[struct{ Err error }]()).Err, "Err is an interface with methods"},
		{serdeconv.Lossless(serde.JSON[[]weekday]()).Err, "has no UnmarshalJSON"},
		{serdeconv.Lossless(serde.JSON[map[string]big.Int]()).Err, "use *big.Int"},
	} {
		if !errors.Is(tt.err, serde.ErrNone) || !strings.Contains(tt.err.Error(), tt.want) {
			t.Errorf("%d: got %v, want %q", i, tt.err, tt.want)
		}
	}
}

func TestStoresTakeUnexportedFieldsThatHoldNothingToKeep(t *testing.T) {
	type fine struct {
		base
		Amount big.Int
		At     time.Time
		_      int
		_      [0]func()
		mu     sync.Mutex
		cache  []int `json:"-" msgpack:"-"`
	}
	_, _ = &new(fine).mu, new(fine).cache
	if err := errors.Join(
		serdeconv.Lossless(mustFor[*fine](t)).Err, serdeconv.Lossless(serde.JSON[*fine]()).Err,
		serdeconv.Lossless(mustFor[*wrapperspb.StringValue](t)).Err, serdeconv.Lossless(serde.JSON[*wrapperspb.StringValue]()).Err,
		serdeconv.Lossless(serde.Upgrade(func(old stats) int64 { return old.Mean })).Err,
	); err != nil {
		t.Error(err)
	}
}

func TestAnAnyKeepsItsTypeOrIsAnError(t *testing.T) {
	s := serde.JSON[map[string]any]()
	v := map[string]any{
		"int": 1, "float": 1.0, "number": json.Number("1.0"), "none": nil, "bytes": []byte("a"), "nil": []any(nil), "at": time.Unix(1, 0).UTC(),
		"deep": []any{map[string]any{"n": uint64(1 << 63)}, []map[string]any{{"n": int8(1)}}},
	}
	if got := stored(t, s, v); !reflect.DeepEqual(got, v) {
		t.Errorf("got %#v", got)
	}
	cycle := map[string]any{}
	cycle["self"] = cycle
	for want, v := range map[string]map[string]any{"an any holds a serde_test.base": {"a": base{}}, "contains itself": cycle} {
		if _, err := serdeconv.Lossless(s).Encode(v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAMapFindsItsTimesAgainOrIsAnError(t *testing.T) {
	at := time.Unix(60, 0)
	for _, s := range []serde.Serde[map[time.Time]int]{mustFor[map[time.Time]int](t), serde.JSON[map[time.Time]int]()} {
		if got := stored(t, s, map[time.Time]int{at.UTC(): 1, at.Add(1): 2}); got[at.UTC()] != 1 || got[at.Add(1)] != 2 {
			t.Errorf("%s: %v", s.Name, got)
		}
		for want, v := range map[string]map[time.Time]int{"use its UTC()": {at.In(zone(t, "Asia/Tokyo")): 1}, "would become one": {at: 1, at.UTC(): 2}} {
			if _, err := serdeconv.Lossless(s).Encode(v); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", s.Name, err, want)
			}
		}
	}
}

func TestAPointerThatIsLeftOutBecauseOfItsIsZeroComesBack(t *testing.T) {
	type row struct {
		At *time.Time `json:",omitzero" msgpack:",omitempty"`
	}
	zero := time.Time{}.In(time.FixedZone("", 3600))
	for _, s := range []serde.Serde[row]{mustFor[row](t), serde.JSON[row]()} {
		if got := stored(t, s, row{&zero}); got.At == nil || !got.At.IsZero() {
			t.Errorf("%s: got %v, want the zero time", s.Name, got.At)
		}
	}
}

func FuzzNotes(f *testing.F) {
	type row struct {
		visit
		Rest map[string]any `json:",omitempty"`
	}
	s := serdeconv.Lossless(serde.JSON[row]())
	b, _ := s.Encode(row{visit{At: time.Unix(1, 0).In(time.FixedZone("X", 1))}, map[string]any{"a": []int{1}}})
	for n := range len(b) + 1 {
		f.Add(b[:n])
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		lent := bytes.Clone(src)
		if _, _ = s.Decode(lent); !bytes.Equal(lent, src) {
			t.Error("Decode has changed its input")
		}
	})
}

func asPlain[T any](s serde.Serde[T]) serde.Serde[T] {
	return serdeconv.Restore[T](serdeconv.Erase(s).Plain())
}
