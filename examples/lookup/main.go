// SPDX-License-Identifier: Apache-2.0

// Lookup enriches orders with customer names from a slow HTTP service.
//
//	go run ./examples/lookup
//	printf 'ann:pencil\nbob:ink\neve:paper\n' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t orders -K:
//	kcat -C -b 127.0.0.1:9092 -t addressed -f '%k %s\n'
//
// The program includes a service that takes 200 ms per request; --service URL selects another one. Sequential calls
// would handle 5 orders per second. With 64 concurrent calls, each partition handles about 300. An order goes to the
// topic "unaddressed" if the service fails three times.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The topics, keyed by customer id.
var (
	Orders      = topic.Of[string, string]("orders")
	Addressed   = topic.Of[string, string]("addressed")
	Unaddressed = topic.Of[string, string]("unaddressed")
)

// client keeps enough idle connections for all concurrent calls. Go's default client keeps two per host.
var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}

func topology(service string) *processor.Topology {
	t := processor.NewTopology("lookup")
	kstream.From(t, Orders).
		MapValuesAsync(64, func(ctx context.Context, customer, order string) (string, error) {
			name, err := nameOf(ctx, service, customer)
			return order + " for " + name, err
		}, kstream.InOrder(), kstream.Timeout(5*time.Second)).
		OnError(processor.DeadLetter(Unaddressed.Name()).Retry(2, 100*time.Millisecond)).
		To(Addressed)
	return t
}

func nameOf(ctx context.Context, service, customer string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, service+"/name?id="+url.QueryEscape(customer), nil)
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	name, err := io.ReadAll(io.LimitReader(resp.Body, 1024))
	switch resp.StatusCode {
	case http.StatusOK:
		return string(name), err
	case http.StatusNotFound: // a definite response, so do not retry
		return "an unknown customer", nil
	}
	return "", fmt.Errorf("customer %q: %s", customer, resp.Status)
}

// directory stands in for the service.
func directory(w http.ResponseWriter, r *http.Request) {
	time.Sleep(200 * time.Millisecond)
	name, ok := map[string]string{"ann": "Ann Archer", "bob": "Bob Baker"}[r.FormValue("id")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	fmt.Fprint(w, name)
}

func main() {
	service := flag.String("service", "", "`URL` of the service that answers /name?id=ID; without it one runs in the process")
	millrace.ParseFlags()
	if *service == "" {
		own := httptest.NewServer(http.HandlerFunc(directory))
		defer own.Close()
		*service = own.URL
	}
	millrace.Main(topology(*service))
}
