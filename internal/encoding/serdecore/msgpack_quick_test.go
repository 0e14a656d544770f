// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/millrace/millrace/internal/testkit"
)

var packPieces = []string{
	"\xc0", "\x80", "\x81", "\x82", "\x90", "\xa0", "\xff", "\x05", "\xc4\x00", "\xd0\x80", "\xcd\x01\x00", "\xca\x3f\x80\x00\x00", "\xdd\xff\xff\xff\xff",
	"\xcf\xff\xff\xff\xff\xff\xff\xff\xff", "\xcb\x3f\xf0\x00\x00\x00\x00\x00\x01", "\xd6\xff\x00\x00\x00\x01",
}

type (
	little int
	Sparse struct {
		B string    `msgpack:",omitempty"`
		T time.Time `msgpack:"t,omitempty"`
	}
	private struct {
		Sparse
		C int
	}
)

func (n little) IsZero() bool { return n < 2 }

var embedders = []any{
	private{},
	struct {
		Y int
		Common
		private
	}{},
	struct {
		*Common
		B int
	}{},
	struct {
		Common `msgpack:"c"`
		label  string
	}{},
	struct {
		A int
		Common
	}{},
	struct {
		Common
		A int
	}{},
	struct {
		N int `msgpack:"Common"`
		Common
	}{},
}

// packCase draws a type. The library must agree with all that its plan writes and accepts.
func packCase(t *testing.T, seed uint64, src []byte) (planned bool) {
	d, key := drawer{rand.New(rand.NewPCG(seed, 0)), "msgpack", []string{""}, valueLeaves}, seed%4 == 0
	if key {
		d.leaves = keyLeaves
	}
	if seed%5 < 2 {
		d.options = append(d.options, "", ",omitempty", ",omitempty")
	}
	if seed%3 == 0 {
		d.leaves = slices.Concat(d.leaves, embedders, []any{[3]byte{}, little(0)})
	}
	typ := pick(d, d.structType, d.structType, d.anyType)(2)
	sh, err := shapeOf(typ, key)
	p := &packer{key: key, shape: sh}
	if err != nil || p.try(typ) != nil || p.makePlan(typ) == nil {
		return false
	}
	plan := p.makePlan(typ)
	read := func(src []byte) bool {
		got, want, lent := reflect.New(typ), reflect.New(typ).Interface(), bytes.Clone(src)
		if rest, ok := plan.Read(lent, got.Elem()); !ok || len(rest) > 0 {
			return false
		}
		clear(lent)
		if err := p.readWhole(src, want); err != nil || !equalButNaN(got.Interface(), want) {
			t.Fatalf("seed %d: %v reads % x as\n%#v, want\n%#v, %v", seed, typ, src, got, want, err)
		}
		return true
	}
	read(src)
	for range 4 {
		v := d.value(typ)
		got, ok := plan.Append(nil, v)
		want, err := p.appendAny(nil, v.Addr())
		if ok != (err == nil) || ok && !bytes.Equal(got, want) {
			t.Fatalf("seed %d: %v is written as\n% x, want\n% x, %v", seed, typ, got, want, err)
		}
		if !read(want) && p.readWhole(want, reflect.New(typ).Interface()) == nil {
			t.Fatalf("seed %d: the plan of %v refuses its own % x", seed, typ, want)
		}
		for range 16 {
			read(d.damage(want, packPieces...))
		}
	}
	return true
}

func equalButNaN(a, b any) bool {
	all := cmp.Exporter(func(reflect.Type) bool { return true })
	return reflect.DeepEqual(a, b) || !cmp.Equal(a, a, all) && cmp.Equal(a, b, all, cmpopts.EquateNaNs(),
		cmp.Transformer("float", func(r ratio) float32 { return float32(r) }))
}

func TestPlansAgreeWithTheLibrary(t *testing.T) {
	planned := 0
	for _, seed := range testkit.Seeds(t, 3000) {
		if packCase(t, seed, nil) {
			planned++
		}
	}
	if planned < 1400 {
		t.Errorf("only %d of 3000 types have a plan", planned)
	}
}

func FuzzPlansAgreeWithTheLibrary(f *testing.F) {
	f.Add(uint16(1), []byte("\x81\xa1A\x91\x01"))
	f.Fuzz(func(t *testing.T, seed uint16, src []byte) { packCase(t, uint64(seed%4096), src) }) // types are never freed
}

func TestAnExtensionThatIsRegisteredAfterTheSerdeWasMadeIsUsed(t *testing.T) {
	type money struct{ Cents byte }
	s, err := For[[]money]()
	if err != nil {
		t.Fatal(err)
	}
	msgpack.RegisterExtEncoder(7, money{}, func(_ *msgpack.Encoder, v reflect.Value) ([]byte, error) {
		return []byte{v.Interface().(money).Cents}, nil
	})
	defer msgpack.UnregisterExt(7)
	if b, err := s.Encode([]money{{3}}); err != nil || string(b) != "\x91\xd4\x07\x03" {
		t.Errorf("% x, %v", b, err)
	}
}

type (
	upperOut string
	lowerIn  string
	summed   []int
)

func TestFunctionsThatAreRegisteredForANamedTypeAreUsed(t *testing.T) {
	msgpack.Register(upperOut(""), func(e *msgpack.Encoder, v reflect.Value) error { return e.EncodeString(strings.ToUpper(v.String())) }, nil)
	msgpack.Register(lowerIn(""), nil, func(d *msgpack.Decoder, v reflect.Value) error {
		text, err := d.DecodeString()
		v.SetString(strings.ToLower(text))
		return err
	})
	type both struct {
		A upperOut
		B lowerIn
	}
	s, _ := For[both]()
	b, _ := s.Encode(both{"one", "TWO"})
	if got, err := s.Decode(b); err != nil || got != (both{"ONE", "two"}) {
		t.Errorf("%v, %v", got, err)
	}
	msgpack.Register(new(summed), func(e *msgpack.Encoder, v reflect.Value) error {
		if v.IsNil() || v.Elem().Len() != 2 {
			return e.EncodeNil()
		}
		return e.Encode([]int64{v.Elem().Index(0).Int() + v.Elem().Index(1).Int()})
	}, nil)
	sums, _ := For[summed]()
	if b, err := sums.Encode(summed{1, 2}); string(b) != "\x91\x03" {
		t.Errorf("with a function for the pointer: % x, %v", b, err)
	}
	for _, plain := range []any{new(label), new(*Common), new(time.Time), new(*time.Time), uuid.UUID{}, []byte{}, "", 0, 0.0, label(""), level(0), ratio(0), flag(false), tags{}, labels{}, counts{}, time.Second} {
		if registered(reflect.TypeOf(plain)) {
			t.Errorf("%T counts as registered", plain)
		}
	}
}

// inline points into itself.
type inline struct {
	room [8]byte
	text []byte
}

func (s inline) MarshalBinary() ([]byte, error)  { return s.text, nil }
func (s *inline) UnmarshalBinary(b []byte) error { s.text = append(s.room[:0], b...); return nil }

func TestADecodedValueMayPointIntoItself(t *testing.T) {
	s, _ := For[struct{ A inline }]()
	first, _ := s.Decode([]byte("\x81\xa1A\xc4\x03one"))
	second, _ := s.Decode([]byte("\x81\xa1A\xc4\x03two"))
	if got := fmt.Sprintf("%s %s", first.A.text, second.A.text); got != "one two" {
		t.Errorf("%q", got)
	}
	inMap, _ := For[map[int]struct{ A inline }]()
	if m, _ := inMap.Decode([]byte("\x82\x01\x81\xa1A\xc4\x03one\x02\x81\xa1A\xc4\x03two")); string(m[1].A.text) != "one" || string(m[2].A.text) != "two" {
		t.Errorf("%v", m)
	}
}

func TestAStructOfNumbersIsWrittenAndReadWithoutAnAllocation(t *testing.T) {
	value, _ := For[Common]()
	key, _ := ForKey[Common]()
	for _, s := range []Serde[Common]{value, key, JSON[Common]()} {
		var b []byte
		least := 1.0
		for range 200 { // under the race detector, a pool drops a quarter of what it gets
			least = min(least, testing.AllocsPerRun(1, func() {
				b, _ = s.Append(b[:0], Common{1, 300})
				if v, err := s.Decode(b); err != nil || v != (Common{1, 300}) {
					t.Fatal(v, err)
				}
			}))
		}
		if least > 0 {
			t.Errorf("%s allocates", s.Name)
		}
	}
}

func BenchmarkMessagePack(b *testing.B) {
	timePacking(b, "counts", map[string]int64{"a": 1, "b": 20, "c": 300, "d": 4, "e": 5, "f": 6, "g": 7, "h": 8})
	timePacking(b, "labels", struct {
		ID     uuid.UUID
		Labels map[string]string
	}{uuid.UUID{1}, map[string]string{"region": "west", "tier": "gold", "channel": "web"}})
	type embedding struct {
		Common
		Name string
	}
	timePacking(b, "embedded", embedding{Common{1, 300}, "one"})
	timePacking(b, "omitempty", struct {
		A, B string `msgpack:",omitempty"`
		N    int    `msgpack:",omitempty"`
	}{"one", "", 3})
	timePacking(b, "arrays", struct {
		Hash  [20]byte
		Place [2]float64
	}{[20]byte{1}, [2]float64{1.5, 2}})
	timePacking(b, "named", struct {
		A, B label
		C    level
	}{"one", "two", 3})
	timePacking(b, "plain", struct {
		A, B string
		C    uint8
	}{"one", "two", 3})
}

func timePacking[T any](b *testing.B, name string, v T) {
	s, _ := For[T]()
	encoded, _ := s.Encode(v)
	b.Run(name+"/append", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			encoded, _ = s.Append(encoded[:0], v)
		}
	})
	b.Run(name+"/decode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, _ = s.Decode(encoded)
		}
	})
}

func TestADamagedLengthGetsNoMemory(t *testing.T) {
	type wide struct{ A, B, C, D string }
	type row struct {
		M map[string]wide
		S []wide
	}
	s, err := For[row]()
	if err != nil {
		t.Fatal(err)
	}
	const claim = "\x00\x20\x00\x00" // two million
	for _, head := range []string{"\x82\xa1M\xdf" + claim, "\x82\xa1M\xc0\xa1S\xdd" + claim} {
		src := append([]byte(head), bytes.Repeat([]byte{0xc1}, 5<<20)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := s.Decode(src)
		runtime.ReadMemStats(&after)
		if spent := after.TotalAlloc - before.TotalAlloc; err == nil || spent > uint64(len(src)) {
			t.Errorf("%q: %d bytes were allocated: %v", head, spent, err)
		}
	}
}

func TestFunctionsThatAreRegisteredForAStructAreUsed(t *testing.T) {
	type (
		cents   struct{ Amount int }
		written cents
		read    cents
	)
	msgpack.Register(written{}, func(e *msgpack.Encoder, v reflect.Value) error {
		return e.Encode(cents{v.Interface().(written).Amount * 100})
	}, nil)
	msgpack.Register(read{}, nil, func(d *msgpack.Decoder, v reflect.Value) error {
		var c cents
		err := d.Decode(&c)
		v.Set(reflect.ValueOf(read{c.Amount / 10}))
		return err
	})
	type both struct {
		A written
		B read
	}
	s, _ := For[both]()
	b, _ := s.Encode(both{written{2}, read{30}})
	if got, err := s.Decode(b); err != nil || got != (both{written{200}, read{3}}) {
		t.Errorf("%v, %v", got, err)
	}
	if registered(reflect.TypeFor[both]()) || registered(reflect.TypeFor[time.Time]()) {
		t.Error("a struct is left to the library for the functions of its fields, or for the library's own")
	}
}
