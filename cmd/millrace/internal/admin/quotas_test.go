// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/internal/kafka/admin/quotas"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

func TestQuotasAreSetListedAndDeletedByEntity(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "quotas set user=CN=shop producer_byte_rate=1 request_percentage=50")
	must(t, f, "quotas set default-client-id user=CN=shop consumer_byte_rate=1.5KiB")
	must(t, f, "quotas set default-ip connection_creation_rate=1000")
	must(t, f, "quotas delete user=CN=shop")
	want := []quotas.Quota{{Entity: "user=CN=shop default-client-id", Name: "consumer_byte_rate", Value: 1536}}
	if diff := cmp.Diff(want, decode[[]quotas.Quota](t, f, "quotas list user=CN=shop")); diff != "" {
		t.Errorf("listed (-want +got):\n%s", diff)
	}
	for line, want := range map[string]string{
		"set producer_byte_rate=1":             "want user=NAME",
		"set user=shop request_percentage=1MB": "want QUOTA=NUMBER",
		"set user=shop produce_rate=1":         "can have producer_byte_rate",
		"set user=User:a request_percentage=1": "is a principal",
		"list shop":                            "want user=NAME",
		"delete user=shop":                     "has no quotas",
		"delete default-ip rate":               `has no quota "rate"`,
	} {
		if _, err := run(t, f, "quotas "+line); cli.ExitCode(err) == 0 || !strings.Contains(err.Error(), want) {
			t.Errorf("quotas %s: %v, want an error with %q", line, err, want)
		}
	}
}

func TestKafkaConfigsSetsAndDescribesQuotas(t *testing.T) {
	testkit.OnlyLong(t) // it starts Java three times
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	configs := func(args string) string {
		return kafkatest.Tool(t, "configs", strings.Fields("--bootstrap-server "+b.Addr()+" "+args), "")
	}
	configs("--alter --user shop --add-config producer_byte_rate=1024,request_percentage=50")
	configs("--alter --user shop --delete-config request_percentage")
	if out := configs("--describe --entity-type users"); !strings.Contains(out, "'shop' are producer_byte_rate=1024.0\n") {
		t.Errorf("described:\n%s", out)
	}
}
