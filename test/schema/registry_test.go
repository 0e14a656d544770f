// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"encoding/pem"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/jsonschema"
	"github.com/millrace/millrace/serde/protobuf"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/test/schema/shop"
)

type Order struct {
	N int64 `avro:"n" json:"n"`
}

func TestStrategiesNameTheSubjects(t *testing.T) {
	w := newWorld(t)
	for _, o := range []schema.Option{schema.ByRecord(), schema.ByTopicAndRecord(), schema.Subject("a/b c")} {
		must(avro.Topic[string, Order](w.registry, "orders", schema.Name("shop.Sale"), o).ValueSerde().Encode(Order{}))
	}
	must(avro.Topic[Order, Order](w.registry, "orders").Keys(avro.Serde[Order](w.registry)).KeySerde().Encode(Order{}))
	w.hasSubjects("a/b c", "orders-key", "orders-shop.Sale", "shop.Sale")
}

func TestLookUpAndLatestRegisterNothing(t *testing.T) {
	w := newWorld(t)
	encode := func(o schema.Option) ([]byte, error) {
		return avro.Topic[string, Order](w.registry, "t", o).ValueSerde().Encode(Order{1})
	}
	says(t, errOf(encode(schema.LookUpOnly())), `"t-value"`, "no version matches")
	says(t, errOf(encode(schema.Latest())), `"t-value"`, "not in the registry")
	w.register("t-value", sr.TypeAvro, strings.Replace(v1, "{", `{"doc":"An order.",`, 1))
	w.register("t-value", sr.TypeAvro, v2)
	equal(t, must(encode(schema.LookUpOnly())), []byte{0, 0, 0, 0, 1, 2})
	equal(t, must(encode(schema.Latest())), []byte{0, 0, 0, 0, 2, 4, 'k', 'g', 2})
}

func TestReferencesAreRegisteredAndFetched(t *testing.T) {
	w := newWorld(t)
	type Cart struct {
		First Order `avro:"first" json:"first"`
	}
	cart := Cart{Order{3}}
	given := schema.Text(`{"type":"record","name":"Cart","fields":[{"name":"first","type":"Order"}]}`, schema.Reference{Name: "Order", Text: v1})
	b := must(avro.Topic[string, Cart](w.direct, "a", given).ValueSerde().Encode(cart))
	equal(t, must(avro.Serde[Cart](w.registry).Decode(b)), cart)
	says(t, errOf(jsonschema.Serde[Cart](w.registry).Decode(b)), "it is AVRO")

	given = schema.Text(`{"type":"object","properties":{"first":{"$ref":"order.json"}}}`,
		schema.Reference{Name: "order.json", Text: `{"type":"object","properties":{"n":{"type":"integer","minimum":1}}}`})
	values := jsonschema.Topic[string, Cart](w.direct, "j", given).ValueSerde()
	equal(t, must(jsonschema.Serde[Cart](w.registry).Decode(must(values.Encode(cart)))), cart)
	says(t, errOf(values.Encode(Cart{})), "/first/n", "minimum")

	order := &shop.Order{Customer: "ada", Total: &shop.Money{Cents: 5}, Placed: &timestamppb.Timestamp{Seconds: 1}}
	b = must(protobuf.Topic[string, *shop.Order](w.direct, "p").ValueSerde().Encode(order))
	equal(t, proto.Equal(must(protobuf.Serde[*shop.Order](w.registry).Decode(b)), order), true)
	w.hasSubjects("Order", "a-value", "j-value", "order.json", "p-value", "shop/money.proto")
}

func TestAFieldCanBeAddedToADerivedJSONSchema(t *testing.T) {
	w := newWorld(t)
	type more struct {
		Order
		Note *string
	}
	must(jsonschema.Topic[string, Order](w.registry, "t").ValueSerde().Encode(Order{}))
	b := must(jsonschema.Topic[string, more](w.registry, "t").ValueSerde().Encode(more{Order: Order{1}}))
	equal(t, must(jsonschema.Serde[Order](w.registry).Decode(b)), Order{1})
}

func TestProtobufFindsItsMessageInOtherFiles(t *testing.T) {
	w := newWorld(t)
	w.register("t-value", sr.TypeProtobuf, `syntax="proto3"; package shop; message Other {} message Money { int32 cents = 1; string unit = 2; }`)
	w.register("bad", sr.TypeProtobuf, `syntax="proto3"; package shop; message Money { string cents = 1; }`)
	s := protobuf.Topic[string, *shop.Money](w.registry, "t", schema.Latest()).ValueSerde()
	newer := []byte{0, 0, 0, 0, 1, 2, 2, 8, 5, 18, 1, '$'}
	money := must(s.Decode(newer))
	equal(t, money.Cents, 5)
	equal(t, must(s.Encode(money)), newer)
	says(t, errOf(s.Decode([]byte{0, 0, 0, 0, 1, 0})), "shop.Other")
	says(t, errOf(s.Decode([]byte{0, 0, 0, 0, 2, 0})), "shop.Money.cents", "string")
	nested := protobuf.Topic[string, *shop.Order_Line](w.registry, "lines").ValueSerde()
	equal(t, must(nested.Encode(&shop.Order_Line{}))[5:], []byte{4, 0, 0})
}

func TestCredentialsAndTLS(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user+password != "adas3cret" && r.Header.Get("Authorization") != "Bearer s3cret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		must(w.Write([]byte(`{"schema":"\"string\""}`)))
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	equal(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600), nil)
	as := func(user string) string { return strings.Replace(server.URL, "//", "//"+user+":s3cret@", 1) }
	for _, c := range []map[string]string{
		{"URL": server.URL, "CA": ca, "USER": "ada", "PASSWORD": "s3cret"},
		{"URL": server.URL, "CA": ca, "TOKEN": "s3cret"},
		{"URL": as("ada"), "CA": ca},
		{"URL": as("eve"), "CA": ca, "want": "401"},
		{"URL": as("ada"), "want": "certificate"},
		{"URL": as("ada") + "x", "want": "must look like"},
		{"URL": as("ada"), "CA": ca + "x", "want": "$MILLRACE_REGISTRY_CA"},
		{"want": "$MILLRACE_REGISTRY_URL"},
	} {
		for _, name := range []string{"URL", "CA", "CERT", "KEY", "USER", "PASSWORD", "TOKEN"} {
			t.Setenv("MILLRACE_REGISTRY_"+name, c[name])
		}
		err := errOf(avro.Serde[string](schema.FromEnv()).Decode([]byte{0, 0, 0, 0, 1, 0}))
		if c["want"] == "" {
			equal(t, err, nil)
			continue
		}
		says(t, err, c["want"])
		equal(t, strings.Contains(err.Error(), "s3cret") || errors.Is(err, schema.ErrIncompatible), false)
	}
}
