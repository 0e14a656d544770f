// SPDX-License-Identifier: Apache-2.0

package jsonfields_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/millrace/millrace/internal/encoding/jsonfields"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/test/schema/shop"
)

type (
	left struct {
		Both, Tagged, Shadowed string
		Left                   int8 `json:",omitempty"`
	}
	Right struct {
		Both  string
		Won   bool `json:"Tagged"`
		Right int  `json:",omitempty"`
	}
	embedding struct {
		left
		*Right
		Shadowed float32
	}
	kinds struct {
		Name    string        `json:"name,omitempty"`
		Count   uint64        `json:"count,string"`
		Maybe   opt.V[int]    `json:"maybe,omitzero"`
		Pointer *float64      `json:"pointer,omitempty"`
		At      time.Time     `json:"at"`
		Took    time.Duration `json:"took"`
		Addr    netip.Addr    `json:"addr"`
		Big     *big.Int      `json:"big"`
		Number  json.Number   `json:"number"`
		Tags    []string      `json:"tags,omitempty"`
		Secret  string        `json:"-"`
	}
)

func TestFieldsAreThoseThatJSONWrites(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{kinds{}, `name:string="" count:unsigned maybe:integer pointer:number at:time took:integer addr:string big:json number:json tags:json`},
		{&embedding{}, `Left:integer=0 Tagged:boolean Right:integer Shadowed:number`},
		{&shop.Order{}, `customer:string="" total:json placed:time`},
		{timestamppb.Now(), ``},
		{time.Time{}, ``},
		{map[string]int{}, ``},
	} {
		var got []string
		for _, f := range jsonfields.Of(reflect.TypeOf(c.value)) {
			text := f.Name + ":" + string(f.Type)
			if f.Default != nil {
				text += "=" + string(f.Default)
			}
			got = append(got, text)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("Of(%T) = %s, want %s", c.value, got, c.want)
		}
	}
}

func TestOnlyKeysThatJSONKeepsRoundTrip(t *testing.T) {
	type pair struct {
		ID uuid.UUID
		N  [2]opt.V[int]
	}
	type partly struct {
		A string
		B string `json:"-"`
	}
	for key, want := range map[any]bool{
		"": true, int16(0): true, pair{}: true, opt.V[string]{}: true,
		partly{}: false, struct{ a int }{a: 1}: false, netip.Addr{}: false, time.Time{}: false, 1.5: false, embedding{}: false,
	} {
		if got := jsonfields.RoundTrips(reflect.TypeOf(key)); got != want {
			t.Errorf("RoundTrips(%T) = %v, want %v", key, got, want)
		}
	}
}
