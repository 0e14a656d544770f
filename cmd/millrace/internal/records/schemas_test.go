// SPDX-License-Identifier: Apache-2.0

package records_test

import (
	"encoding/base64"
	"fmt"
	"math"
	"math/big"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/registry"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/jsonschema"
	"github.com/millrace/millrace/serde/protobuf"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/test/schema/shop"
)

func TestRecordsWithSchemasArePrintedAsJSON(t *testing.T) {
	f := clitest.Broker(t)
	server, err := registry.Open(t.Context(), registry.Config{Brokers: []string{f.Brokers}, ClientOptions: []kgo.Opt{kgo.Dialer(f.Dial)}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	front := httptest.NewServer(server)
	defer front.Close()
	r := schema.NewRegistry(schema.Config{URL: front.URL, Timeout: time.Minute})
	type Sale struct {
		At    time.Time
		Rate  float64
		Total big.Rat `avro:",decimal(9,2)"`
	}
	in := ""
	add := func(value []byte, err error) {
		if err != nil {
			t.Fatal(err)
		}
		in += fmt.Sprintf(`{"key":"k","value_base64":%q}`+"\n", base64.StdEncoding.EncodeToString(value))
	}
	add(avro.Serde[Sale](r, schema.ByRecord()).Encode(Sale{time.Unix(1, 0), math.NaN(), *big.NewRat(5, 4)}))
	add(protobuf.Serde[*shop.Order](r, schema.ByRecord()).Encode(&shop.Order{Total: &shop.Money{Cents: 5}, Placed: &timestamppb.Timestamp{}}))
	add(jsonschema.Serde[[]int](r, schema.ByRecord()).Encode([]int{1}))
	add([]byte("text"), nil)
	create(t, f, "mixed", 1)
	mustProduce(t, f, in, "mixed", "--input", "json")
	const want = `k {"At":"1970-01-01T00:00:01Z","Rate":"NaN","Total":1.25}
k {"customer":"","total":{"cents":"5"},"placed":"1970-01-01T00:00:00Z"}
k [1]
k text
`
	if got := consume(t, f, "mixed", "--exit", "--format", `%k %v\n`, "--registry", front.URL); got != want {
		t.Errorf("consume --registry = \n%s, want\n%s", got, want)
	}
}
