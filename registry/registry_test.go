// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/registry"
)

func TestEachLevelChecksItsDirectionsAndVersions(t *testing.T) {
	cfg, _ := inMemory(t)
	cfg.Compatibility = "none"
	r := open(t, cfg)
	for i, tt := range []struct{ history, next, refusedBy string }{
		{"$a", "$ab", "BACKWARD BACKWARD_TRANSITIVE FULL FULL_TRANSITIVE"},
		{"$ab", "$a", "FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE"},
		{"$a $ab?", "$ab", "BACKWARD_TRANSITIVE FULL_TRANSITIVE"},
		{"$ab $ab?", "$a", "FORWARD_TRANSITIVE FULL_TRANSITIVE"},
	} {
		for level := range strings.FieldsSeq("NONE BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE") {
			s, ok := fmt.Sprint(level, i), !slices.Contains(strings.Fields(tt.refusedBy), level)
			for schema := range strings.FieldsSeq(tt.history) {
				expect(t, r, fmt.Sprintf(`POST /subjects/%s/versions {%s} => {}`, s, schema))
			}
			expect(t, r, fmt.Sprintf(`PUT /config/%s {"compatibility":%q} => {}`, s, level))
			expect(t, r, fmt.Sprintf(`POST /compatibility/subjects/%s/versions {%s} => {"is_compatible":%t}`, s, tt.next, ok))
			expect(t, r, fmt.Sprintf(`POST /subjects/%s/versions {%s} => %s`, s, tt.next, map[bool]string{true: "{}", false: "!40901"}[ok]))
		}
	}
}

func TestRecordsAreThoseOfTheReference(t *testing.T) {
	cfg, _ := inMemory(t)
	r := open(t, cfg)
	for _, request := range []string{
		`POST /subjects/s/versions {$int}`, `DELETE /subjects/s`, `DELETE /subjects/s?permanent=true`,
		`POST /subjects/:.c:s/versions {"schemaType":"JSON","schema":"{}"}`, `PUT /config {"compatibility":"FULL"}`, `PUT /mode/s {"mode":"READONLY"}`,
	} {
		ask(r, request)
	}
	var got []string
	for _, r := range records(t, cfg) {
		got = append(got, strings.TrimSpace(string(r.Key)+" "+string(r.Value)))
	}
	block := strings.Split(string(must(os.ReadFile("../docs/reference/schemas-topic.md"))), "```")[1]
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(block), "\n"), got); diff != "" {
		t.Errorf("the page (-) and the topic (+) differ:\n%s", diff)
	}
}

func TestBodiesOfAllEncodingsAndSizes(t *testing.T) {
	cfg, _ := inMemory(t)
	r := open(t, cfg)
	const post = "POST /subjects/s/versions "
	sized := func(n int) string {
		return post + "{" + member(`{"type":"int","x":"`+strings.Repeat("x", n)+`"}`) + "}"
	}
	body := schemas.Replace("{\r\n$int}\r\n")
	expect(t, r, post+"\uFEFF"+body+` => {"id":1}`)
	expect(t, r, post+must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(body))+` => {"id":1}`)
	expect(t, r, post+"{\"schema\":\"\xe4\"} => !400 UTF-8")
	expect(t, r, sized(2<<20)+` => {"id":2}`)
	expect(t, r, sized(9<<20)+" => !42209 the limit is 8 MiB")
	expect(t, r, sized(17<<20)+" => !42209")
	must(kadm.NewClient(client(t, cfg)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("1000")}}, cfg.Topic))
	expect(t, r, sized(2000)+" => !42209 max.message.bytes")
	expect(t, r, sized(1)+` => {"id":3}`)
}

func TestUnfitTopicsAndConfigsAreRefused(t *testing.T) {
	good, _ := inMemory(t)
	admin := kadm.NewClient(client(t, good))
	must(admin.CreateTopic(t.Context(), 1, 1, nil, "deleting"))
	must(admin.CreateTopic(t.Context(), 2, 1, map[string]*string{"cleanup.policy": new("compact")}, "wide"))
	for want, spoil := range map[string]func(*registry.Config){
		"cleanup.policy=delete": func(c *registry.Config) { c.Topic = "deleting" },
		"2 partitions":          func(c *registry.Config) { c.Topic = "wide" },
		"REPLICATION":           func(c *registry.Config) { c.Topic, c.ReplicationFactor = "new", 3 },
		"SIDEWAYS":              func(c *registry.Config) { c.Compatibility = "SIDEWAYS" },
		"password":              func(c *registry.Config) { c.User = "ann" },
		"missing port":          func(c *registry.Config) { c.Listen = "8081" },
		"Brokers":               func(c *registry.Config) { *c = registry.Config{} },
	} {
		cfg := good
		spoil(&cfg)
		if _, err := registry.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open = %v, want an error with %q", err, want)
		}
	}
}

func TestWhoIsAnswered(t *testing.T) {
	certified := httptest.NewTLSServer(nil) // for its certificate and its client
	defer certified.Close()
	cfg, _ := inMemory(t)
	cfg.Listen = ":0"
	plain := open(t, cfg)
	cfg.User, cfg.Password, cfg.TLS = "ann", "secret", certified.TLS
	guarded := open(t, cfg)
	for i, tt := range []struct {
		registry *registry.Registry
		change   func(*http.Request)
		want     int
	}{
		{plain, func(*http.Request) {}, 200},
		{plain, func(r *http.Request) { r.Host = "other.example" }, 403},
		{plain, func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, 403},
		{guarded, func(*http.Request) {}, 401},
		{guarded, func(r *http.Request) { r.SetBasicAuth("ann", "wrong") }, 401},
		{guarded, func(r *http.Request) { r.SetBasicAuth("ann", "secret") }, 200},
	} {
		req := must(http.NewRequest(http.MethodDelete, tt.registry.URL()+"/config", nil))
		tt.change(req)
		resp := must(certified.Client().Do(req))
		if resp.Body.Close(); resp.StatusCode != tt.want {
			t.Errorf("case %d: status %d, want %d", i, resp.StatusCode, tt.want)
		}
	}
}

func TestMetricsCountAndAreInTheGuide(t *testing.T) {
	cfg, _ := inMemory(t)
	gatherer := prometheus.NewPedanticRegistry()
	cfg.Metrics = gatherer
	open(t, cfg).Close() // which frees the names
	ask(open(t, cfg), "POST /subjects/s/versions {$a}")
	guide := string(must(os.ReadFile("../docs/reference/metrics.md")))
	var ones []string
	for _, family := range must(gatherer.Gather()) {
		if !strings.Contains(guide, "`"+family.GetName()+"`") {
			t.Errorf("the metrics reference lacks %s", family.GetName())
		}
		if m := family.Metric[0]; m.GetCounter().GetValue()+m.GetGauge().GetValue() == 1 {
			ones = append(ones, strings.TrimPrefix(family.GetName(), "millrace_registry_"))
		}
	}
	if want := []string{"changes_total", "requests_total", "subjects", "topic_readable", "versions"}; !slices.Equal(ones, want) {
		t.Errorf("the metrics with the value 1 are %v, want %v", ones, want)
	}
}
