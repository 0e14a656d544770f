// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace/millrace/internal/testkit"
)

func message(id protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, id, protowire.BytesType), slices.Concat(parts...))
}

// gauge returns MetricsData with one gauge that has the value 7 for each of the topics.
func gauge(name string, topics ...string) []byte {
	var points []byte
	for _, topic := range topics {
		value := protowire.AppendFixed64(protowire.AppendTag(nil, 6, protowire.Fixed64Type), 7)
		points = append(points, message(1, value, message(7, message(1, []byte("topic")), message(2, message(1, []byte(topic)))))...)
	}
	return message(1, message(2, message(2, message(1, []byte(name)), message(5, points))))
}

func subscribed(prefix string) *Receiver {
	r := NewReceiver(1 << 20)
	r.Subscribe([]Subscription{{Metrics: []string{prefix}, Interval: time.Minute}})
	return r
}

// push asks and pushes as the client with an id; with 0 as a new one.
func push(r *Receiver, principal string, id byte, data []byte) error {
	c := Client{Principal: principal, ID: "\xff"}
	got := r.Ask(time.Now(), c, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: [16]byte{id}})
	return r.Push(time.Now(), c, &kmsg.PushTelemetryRequest{
		ClientInstanceID: got.ClientInstanceID, SubscriptionID: got.SubscriptionID, CompressionType: 2, Metrics: snappy.Encode(nil, data),
	})
}

// scraped returns the gauges of clients as "principal name attributes value".
func scraped(t *testing.T, r *Receiver) (all []string) {
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(r)
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			if l := m.Label; len(l) > 0 { // sorted by name
				all = append(all, fmt.Sprintf("%s %s %s %v", l[4].GetValue(), l[3].GetValue(), l[0].GetValue(), m.Gauge.GetValue()))
			}
		}
	}
	return all
}

func TestAPushIsKeptAsFarAsItIsWantedAndValid(t *testing.T) {
	for name, tc := range map[string]struct {
		data []byte
		err  error
		want []string
	}{
		"not asked for":          {data: gauge("other", "a")},
		"a series twice":         {data: gauge("lag", "a", "a"), want: []string{"shop lag topic=a 7"}},
		"not UTF-8":              {data: gauge("lag\xff", "\xfe", "\xfd"), want: []string{"shop lag? topic=? 7"}},
		"a long attribute":       {data: gauge("lag", strings.Repeat("x", maxSeriesText), "b"), want: []string{"shop lag topic=b 7"}},
		"cut off":                {data: gauge("lag", "a")[:9], err: kerr.InvalidRecord},
		"too long when unpacked": {data: make([]byte, 1<<20+1), err: kerr.TelemetryTooLarge},
	} {
		r := subscribed("lag")
		err := push(r, "shop", 0, tc.data)
		if got := scraped(t, r); !errors.Is(err, tc.err) || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, %v, want %q, %v", name, got, err, tc.want, tc.err)
		}
	}
}

func TestNoUserReplacesTheMetricsOfAnother(t *testing.T) {
	r := subscribed("*")
	err := errors.Join(push(r, "billing", 1, gauge("lag", "a")), push(r, "shop", 1, gauge("lag", "b")))
	if got := scraped(t, r); err != nil || !slices.Equal(got, []string{"billing lag topic=a 7", "shop lag topic=b 7"}) {
		t.Errorf("scraped %q, %v, want a series of each", got, err)
	}
}

func TestClientsAndTheirValuesAreBounded(t *testing.T) {
	testkit.Sequential(t)
	r := subscribed("*")
	var topics []string
	for i := range 3000 {
		topics = append(topics, strconv.Itoa(i))
	}
	const name = 2000 // bytes
	for range 12 {
		if err := push(r, "shop", 0, gauge(strings.Repeat("x", name), topics...)); err != nil {
			t.Fatal(err)
		}
	}
	if kept := len(scraped(t, r)); kept == 0 || kept*name > maxBytes || kept+int(r.instances.dropped) != 12*3000 {
		t.Errorf("%d values are kept and %d dropped", kept, r.instances.dropped)
	}
	for range maxInstances {
		r.Ask(time.Now(), Client{}, &kmsg.GetTelemetrySubscriptionsRequest{})
	}
	if n := len(r.instances.byKey); n != maxInstances || r.instances.bytes != 0 {
		t.Errorf("%d clients with %d bytes, want the latest %d with none", n, r.instances.bytes, maxInstances)
	}
}

// FuzzPush checks that no push makes a scrape fail.
func FuzzPush(f *testing.F) {
	f.Add(gauge("lag", "a", "b"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := subscribed("*")
		if err := push(r, "shop", 0, data); len(scraped(t, r)) > 0 && err != nil {
			t.Errorf("values are kept after %v", err)
		}
	})
}
