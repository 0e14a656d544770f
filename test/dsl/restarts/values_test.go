// SPDX-License-Identifier: Apache-2.0

package restarts_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"
	_ "time/tzdata"

	"github.com/millrace/millrace/internal/encoding/nullable"
)

func pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

func drawTime(rnd *rand.Rand) time.Time {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		panic(err)
	}
	return time.Unix(rnd.Int64N(1<<32), rnd.Int64N(1e9)).In(pick(rnd, time.UTC, berlin, time.FixedZone("", 9*3600), time.FixedZone("EST", -5*3600)))
}

// drawKnown draws the types whose fields reflection cannot set, and reports whether p points to one.
func drawKnown(rnd *rand.Rand, p any) bool {
	switch p := p.(type) {
	case *time.Time:
		*p = drawTime(rnd)
	case *map[time.Time]int:
		*p = map[time.Time]int{drawTime(rnd).UTC(): 1, drawTime(rnd).UTC(): 2}
	case *big.Int:
		p.Lsh(big.NewInt(rnd.Int64()), 70)
	case *netip.Addr:
		*p = netip.AddrFrom4([4]byte{10, 0, 0, byte(rnd.Uint32())})
	case *json.RawMessage:
		*p = json.RawMessage(pick(rnd, `{"b":1,"a":[]}`, "null"))
	case *any:
		*p = pick[any](rnd, rnd.Int(), 1.0, "a", json.Number("1.10"), drawTime(rnd), []int{}, []any{uint8(1), nil}, map[string]any{"n": int64(1)})
	default:
		return false
	}
	return true
}

// draw sets v to a random value. JSON has only finite numbers.
func draw(rnd *rand.Rand, v reflect.Value, finite bool, depth int) {
	switch t := v.Type(); {
	case depth == 0 || rnd.IntN(5) == 0 || drawKnown(rnd, v.Addr().Interface()):
	case v.CanInt():
		v.SetInt(pick(rnd, -1, math.MinInt64, math.MaxInt64, rnd.Int64()))
	case v.CanUint():
		v.SetUint(pick(rnd, math.MaxUint64, rnd.Uint64()))
	case v.CanFloat() && finite:
		v.SetFloat(pick(rnd, 0.1, math.Copysign(0, -1), rnd.NormFloat64()))
	case v.CanFloat():
		v.SetFloat(pick(rnd, math.NaN(), math.Inf(-1), math.Copysign(0, -1), rnd.NormFloat64()))
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case t.Kind() == reflect.String:
		v.SetString(pick(rnd, "a", "<é>\x00", "null"))
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		draw(rnd, v.Elem(), finite, depth-1)
	case nullable.IsOpt(t):
		v.Field(1).SetBool(true)
		draw(rnd, v.Field(0), finite, depth-1)
	default:
		drawParts(rnd, v, finite, depth-1)
	}
}

func drawParts(rnd *rand.Rand, v reflect.Value, finite bool, depth int) {
	switch t := v.Type(); t.Kind() {
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range rnd.IntN(3) {
			key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			draw(rnd, key, true, depth)
			draw(rnd, value, finite, depth)
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				draw(rnd, field, finite, depth)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(t, rnd.IntN(3), 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			draw(rnd, v.Index(i), finite, depth)
		}
	default:
	}
}

// describe prints what a program can tell of v: types, nil apart from empty, and the rules of zones.
func describe(v reflect.Value) string {
	if !v.IsValid() {
		return "nil"
	}
	switch known := v.Interface().(type) {
	case time.Time:
		return fmt.Sprint(known, known.AddDate(0, 6, 0))
	case big.Int:
		return known.String()
	case netip.Addr:
		return known.String()
	}
	var parts []string
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		parts = append(parts, describe(v.Elem()))
	case (kind == reflect.Slice || kind == reflect.Map) && v.IsNil():
		parts = append(parts, "nil")
	case kind == reflect.Slice || kind == reflect.Array:
		for _, element := range v.Seq2() {
			parts = append(parts, describe(element))
		}
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, describe(key)+":"+describe(value))
		}
		slices.Sort(parts)
	case kind == reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				parts = append(parts, describe(field))
			}
		}
	default:
		parts = append(parts, fmt.Sprintf("%#v", v))
	}
	return fmt.Sprintf("%v{%s}", v.Type(), strings.Join(parts, " "))
}
