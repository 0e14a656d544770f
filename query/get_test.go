// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/query"
)

// Another client's hash puts each key into any of the six partitions.
func TestAKeyIsFoundInAnyPartition(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	awaitShares(ctx, t, all)
	client, err := all[0].NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var keys []string
	var records []*kgo.Record
	for n := range 120 {
		keys = append(keys, fmt.Sprint("user", n), fmt.Sprint("user", n, " is absent"))
		records = append(records, &kgo.Record{Topic: clicks.Name(), Partition: int32(n % 6), Key: []byte(keys[2*n]), Value: []byte("p")})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var written []query.Option
	for _, r := range records[len(records)-6:] {
		written = append(written, query.After(r.Topic, r.Partition, r.Offset))
	}
	for i, at := range all {
		rows, err := at.users.GetAll(ctx, keys, written...)
		if err != nil || len(rows) != len(records) {
			t.Fatalf("instance %d gives %d rows, %v", i, len(rows), err)
		}
		here := map[int32]bool{}
		for _, task := range at.App.Progress().Tasks {
			here[task.ID.Partition] = here[task.ID.Partition] || task.ID.Sub == clicks.Name()
		}
		for n, r := range records {
			if rows[n].Key != string(r.Key) || rows[n].Value != 1 || rows[n].Timestamp != r.Timestamp.UnixMilli() {
				t.Errorf("instance %d gives %+v for key %s", i, rows[n], r.Key)
			}
			home := here[engine.PartitionFor(r.Key, 6)]
			if _, ok, err := at.users.Get(ctx, string(r.Key), query.Here()); (err == nil) != home || ok != (home && here[r.Partition]) {
				t.Errorf("instance %d alone answers %v, %v for key %s in partition %d; it has %v", i, ok, err, r.Key, r.Partition, here)
			}
		}
	}
}

func TestOfTwoPartitionsTheKeysOwnSaysAloneThatItIsAbsent(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	first := startCounter(t, millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 2})
	second := startCounter(t, millrace.Config{Brokers: []string{first.BrokerAddr()}, HTTP: "127.0.0.1:0"})
	awaitTasks(ctx, t, 2, first.App, second.App)
	answers := 0
	for _, at := range []counter{first, second} {
		if _, _, err := at.users.Get(ctx, "nobody"); err != nil { // waits until both tasks answer
			t.Fatal(err)
		}
		users, err := query.JSON(at.App, "users")
		if err != nil {
			t.Fatal(err)
		}
		var scanErr error
		for _, scanErr = range users.Rows(ctx, query.Selection{Key: opt.Some("nobody")}, query.Here()) {
		}
		if _, _, err = at.users.Get(ctx, "nobody", query.Here()); (err == nil) != (scanErr == nil) {
			t.Errorf("the lookup gives %v, and the scan %v", err, scanErr)
		} else if err == nil {
			answers++
		}
	}
	if answers != 1 {
		t.Errorf("%d instances answer", answers)
	}
}

func TestManyLongKeysAreLookedUpAtOnce(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	awaitShares(ctx, t, all)
	long := strings.Repeat("k", 256<<10)
	var keys []string
	var written []query.Option
	for n := range 100 {
		if keys = append(keys, fmt.Sprint(n, long)); n%10 == 0 {
			partition, offset := all[0].put(t, clicks, keys[n], "p", 1)
			written = append(written, query.After(clicks.Name(), partition, offset))
		}
	}
	if rows, err := all[0].users.GetAll(ctx, keys, written...); len(rows) != len(written) || err != nil {
		t.Errorf("got %d rows, %.200v", len(rows), err)
	}
}

func TestAnOwnerTellsHowFarItHasCommitted(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	i := startCounter(t, millrace.Config{Partitions: 1})
	i.put(t, clicks, "a", "p", 1)
	partition, offset := i.put(t, clicks, "a", "p", 1)
	if _, _, err := i.users.Get(ctx, "a", query.After(clicks.Name(), partition, offset)); err != nil {
		t.Fatal(err)
	}
	const first = `{"Task":{"Sub":"clicks"},"UpTo":[{"Partition":{"Topic":"clicks"},"Offset":1}]}`
	req, resp := httptest.NewRequestWithContext(ctx, http.MethodPost, "/peers/committed", strings.NewReader(first)), httptest.NewRecorder()
	req.Header.Set(peer.AppHeader, "counter")
	query.Handler(i.App).ServeHTTP(resp, req)
	if got := resp.Header().Get("Millrace-Committed"); resp.Code != http.StatusOK || got != "2" {
		t.Errorf("the answer is %d %s, with offset %q", resp.Code, resp.Body, got)
	}
}

func TestManyCallersSeeWhatEachHasWritten(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all := startThree(t)
	awaitShares(ctx, t, all) // else a record may count twice
	var callers sync.WaitGroup
	for n := range 60 {
		at, key := all[n%3], fmt.Sprint("key", n)
		callers.Go(func() {
			for want := int64(1); want <= 10; want++ {
				r, err := at.client.ProduceSync(ctx, &kgo.Record{Topic: clicks.Name(), Key: []byte(key), Value: []byte(key)}).First()
				if err != nil {
					t.Error(err)
					return
				}
				rows := []query.Rows[string, int64]{at.users, at.pages}[n%2]
				if got, _, err := rows.Get(ctx, key, query.After(r.Topic, r.Partition, r.Offset)); got != want || err != nil {
					t.Errorf("caller %d has written %d records, and sees %d, %v", n, want, got, err)
					return
				}
			}
		})
	}
	callers.Wait()
}
