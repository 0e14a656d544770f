// SPDX-License-Identifier: Apache-2.0

package restarts_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// A box holds a value of any type, so that one compiled topology serves all types.
type box struct{ v any }

// A subject is a type in a format.
type subject struct {
	t        reflect.Type
	json     bool
	values   serde.Serde[box]
	rejected bool
}

func boxed[T any](s serde.Serde[T]) serde.Serde[box] {
	return serde.Serde[box]{
		Name: s.Name, Err: s.Err,
		Append: func(dst []byte, b box) ([]byte, error) { return s.Append(dst, b.v.(T)) },
		Decode: func(src []byte) (box, error) {
			v, err := s.Decode(src)
			return box{v}, err
		},
	}
}

// of returns T in its default encoding and in JSON. rejected names those of the two that cannot keep it.
func of[T any](rejected ...string) []subject {
	byType, err := serde.For[T]()
	byType.Err = err
	return []subject{
		{reflect.TypeFor[T](), false, serde.Wrap(byType, boxed[T]), slices.Contains(rejected, "default")},
		{reflect.TypeFor[T](), true, serde.Wrap(serde.JSON[T](), boxed[T]), slices.Contains(rejected, "json")},
	}
}

type (
	label string
	Order struct {
		ID     uuid.UUID
		Placed time.Time
		Cents  int64
	}
	numbers struct {
		A int8
		B uint16
		C int32
		D uint64
		E float32
		F time.Duration
	}
	sparse struct {
		List  []int          `json:",omitempty" msgpack:",omitempty"`
		Map   map[string]int `json:",omitempty" msgpack:",omitempty"`
		Bytes []byte         `json:",omitempty" msgpack:",omitempty"`
		At    *time.Time     `json:",omitzero"  msgpack:",omitempty"`
	}
	pointers struct {
		N    *int
		List *[]string
		Opt  *opt.V[int]
	}
	optionals struct {
		At   opt.V[time.Time]
		List opt.V[[]int]
		N    opt.V[*int]
	}
	tree struct {
		At       time.Time
		Children []tree
	}
	Part      struct{ N int }
	embedding struct {
		Order
		*Part
	}
	marshaling struct {
		Big  big.Int
		Ptr  *big.Int
		Addr netip.Addr
	}
	open struct {
		Raw  json.RawMessage
		Rest map[string]any `json:",embed"`
	}
	mean struct{ Mean, sum int64 }
	memo struct {
		N    int
		text string `json:"-" msgpack:"-"`
	}
	stamped struct {
		time.Time
		N int
	}
	shadowed struct {
		Part
		N int
	}
)

var _, _ = mean{}.sum, memo{}.text

var subjects = slices.Concat(
	of[string](), of[label](), of[bool](), of[int](), of[int8](), of[uint64](), of[float32](), of[float64](), of[time.Duration](),
	of[time.Time](), of[uuid.UUID](), of[netip.Addr](), of[[3]byte](), of[[2]time.Time](), of[[]string](), of[[][]byte](), of[[]*Order](),
	of[map[string]string](), of[map[string][]float64](), of[map[int]Order](), of[map[time.Time]int](), of[map[Part]time.Time]("json"),
	of[Order](), of[*Order](), of[opt.V[Order]](), of[opt.V[[]int]](), of[numbers](), of[sparse](), of[pointers](), of[optionals](), of[tree](),
	of[embedding](), of[marshaling](), of[memo](), of[map[string]any]("default"), of[[]any]("default"), of[open]("default"),
	of[mean]("default", "json"), of[map[string][]mean]("default", "json"), of[stamped]("default", "json"), of[shadowed]("default", "json"),
	of[struct{ Err error }]("default", "json"), of[map[string]big.Int]("default", "json"),
)

var in, out = topic.Of[string, string]("in"), topic.Of[string, string]("out")

// firstOfEachKey sends values through a repartition topic, keeps the first one of each key, and describes that at each
// record. The input has their indexes.
func firstOfEachKey(values serde.Serde[box], all []box) *processor.Topology {
	top := processor.NewTopology("app")
	indexed := kstream.From(top, in).MapValues(func(index string) box {
		i, _ := strconv.Atoi(index)
		return all[i]
	})
	first := indexed.Values(values).GroupBy("by-key", func(key string, _ box) string { return key }).Reduce("first", func(first, _ box) box { return first })
	first.To(topic.Of[string, box]("out").Values(serde.Serde[box]{
		Name:   "string",
		Append: func(dst []byte, b box) ([]byte, error) { return append(dst, describe(reflect.ValueOf(b.v))...), nil },
		Decode: func([]byte) (box, error) { return box{}, errors.ErrUnsupported },
	}))
	return top
}

// draw returns n values that are not null.
func (s subject) draw(rnd *rand.Rand, n int) (all []box) {
	for len(all) < n {
		v := reflect.New(s.t).Elem()
		draw(rnd, v, s.json, 6)
		if isNull := v.IsZero() && (s.t.Kind() == reflect.Pointer || strings.HasPrefix(s.t.Name(), "V[")); !isNull {
			all = append(all, box{v.Interface()})
		}
	}
	return all
}

func TestARestartAfterEveryRecordChangesNothing(t *testing.T) {
	const keys = 8
	crashsim.Trials(t, 3, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		cfg.Calm = true
		for _, s := range subjects {
			t.Run(fmt.Sprintf("%v,json=%v", s.t, s.json), func(t *testing.T) {
				all := s.draw(rnd, 2*keys)
				if err := firstOfEachKey(s.values, all).Check(); err != nil || s.rejected {
					if !s.rejected || !errors.Is(err, serde.ErrNone) {
						t.Fatalf("the check of the topology returns %v", err)
					}
					return
				}
				for _, restarts := range []bool{false, true} {
					run := crashsim.New(t, rnd, firstOfEachKey(s.values, all), cfg)
					for i := range all {
						run.Send(in, processor.Record[string, string]{Key: strconv.Itoa(i % keys), Value: strconv.Itoa(i), Timestamp: int64(i)})
						if run.Settle(); restarts {
							run.Crash()
						}
					}
					checkResults(t, run.Read(out), slices.Repeat(all[:keys], 2))
				}
			})
		}
	})
}

func checkResults(t *testing.T, got []processor.Record[string, string], want []box) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d results, want %d", len(got), len(want))
	}
	for i, r := range got {
		if want := describe(reflect.ValueOf(want[i].v)); r.Value != want {
			t.Fatalf("result %d is\n%s, want\n%s", i, r.Value, want)
		}
	}
}
