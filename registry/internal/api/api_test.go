// SPDX-License-Identifier: Apache-2.0

package api_test

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/registry/internal/api"
	"github.com/millrace/millrace/registry/internal/policy"
)

// A topic is the records of a registry, with their state.
type topic struct {
	records []subjects.Record
	state   *subjects.State
}

// ask answers "METHOD PATH BODY" and applies the change.
func (p *topic) ask(t testing.TB, request string) string {
	parts := strings.SplitN(request+"  ", " ", 3)
	u, err := url.Parse(parts[1])
	if err != nil {
		return "no URL"
	}
	r, err := api.Route(parts[0], u)
	if err != nil {
		return "no route"
	}
	r.Body = []byte(parts[2])
	c := &subjects.Change{State: p.state}
	answer, err := r.Answer(policy.Registry{Change: c, Level: "BACKWARD"})
	if err != nil {
		return err.Error()
	}
	for _, record := range c.Records {
		p.apply(t, record)
	}
	return string(answer.Body)
}

func (p *topic) apply(t testing.TB, r subjects.Record) {
	if err := p.state.Apply(r, 0); err != nil {
		t.Fatalf("the registry skips its own record %s %s: %v", r.Key, r.Value, err)
	}
	p.records = append(p.records, r)
}

// compacted returns the topic after a compaction of its first n records and a restart.
func (p *topic) compacted(t testing.TB, n int) *topic {
	last, next := map[string]int{}, &topic{state: subjects.New()}
	for i, r := range p.records[:n] {
		last[string(r.Key)] = i
	}
	for i, r := range p.records {
		if i >= n || last[string(r.Key)] == i && r.Value != nil {
			next.apply(t, r)
		}
	}
	return next
}

func TestCompactionChangesNoAnswer(t *testing.T) {
	requests := append(slices.Repeat([]string{`POST /subjects/$s/versions {"schema":"{\"type\":\"int\",\"n\":$n}"}`}, 3),
		`POST /subjects/$s/versions {"schema":"{\"type\":\"int\",\"n\":$n}","id":$n,"version":$v}`,
		`DELETE /subjects/$s`, `DELETE /subjects/$s?permanent=true`, `DELETE /subjects/$s/versions/$v`, `DELETE /subjects/$s/versions/$v?permanent=true`,
		`PUT /mode/$s {"mode":"IMPORT"}`, `DELETE /mode/$s`, `PUT /config/$s {"compatibility":"NONE"}`, `DELETE /config/$s`,
		`DELETE /contexts/c`, `GET /contexts`, `GET /schemas?deleted=true&subjectPrefix=:*:&fetchMaxId=true`)
	for _, seed := range testkit.Seeds(t, 40) {
		random := rand.New(rand.NewPCG(seed, 0))
		whole, compact := &topic{state: subjects.New()}, &topic{state: subjects.New()}
		for step := range 300 {
			request := strings.NewReplacer("$s", []string{"a", "b", ":.c:a"}[random.IntN(3)], "$n", fmt.Sprint(1+random.IntN(6)), "$v", fmt.Sprint(1+random.IntN(4))).
				Replace(requests[random.IntN(len(requests))])
			if got, want := compact.ask(t, request), whole.ask(t, request); got != want {
				t.Fatalf("seed %d, step %d: %s = %s after compaction, want %s", seed, step, request, got, want)
			}
			if step%10 == 0 {
				compact = compact.compacted(t, random.IntN(len(compact.records)+1))
			}
		}
	}
}

func TestANewVersionCostsTheSameAmongThousands(t *testing.T) {
	p, n := &topic{state: subjects.New()}, 0
	add := func() {
		n++
		p.ask(t, fmt.Sprintf(`POST /subjects/long/versions {"schema":"{\"type\":\"int\",\"n\":%d}"}`, n))
		p.ask(t, fmt.Sprintf(`POST /subjects/s%d/versions {"schema":"\"int\""}`, n))
	}
	first := testing.AllocsPerRun(20, add)
	for range 2000 {
		add()
	}
	if last := testing.AllocsPerRun(20, add); last > 1.5*first {
		t.Errorf("%v allocations among thousands of versions, and %v at first", last, first)
	}
	if names, versions := p.state.Size(); names != n+1 || versions != 2*n {
		t.Errorf("%d subjects and %d versions, want %d and %d", names, versions, n+1, 2*n)
	}
}

// Any record and any requests cause no panic, and no record that the registry would skip.
func FuzzRecordAndRequests(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":1}`, `{"id":1,"schema":"\"int\"","references":[{"name":"a","subject":"s","version":1}]}`,
		`POST /subjects/s/versions {"schema":"\"long\"","metadata":{}}`+"\nGET /schemas?format=resolved\nDELETE /subjects/s\nDELETE /subjects/s?permanent=true")
	f.Add(`{"keytype":"CONFIG","subject":":.c:s"}`, `{"alias":"t"}`, `PUT /contexts/c/mode {"mode":"IMPORT"}`+"\n"+`POST /subjects/:.c:s/versions {"schema":"\"int\"","id":3}`)
	f.Fuzz(func(t *testing.T, key, value, requests string) {
		p := &topic{state: subjects.New()}
		_ = p.state.Apply(subjects.Record{Key: []byte(key), Value: []byte(value)}, 0) // it may be skipped
		for request := range strings.SplitSeq(requests, "\n") {
			p.ask(t, request)
		}
	})
}
