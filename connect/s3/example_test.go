// SPDX-License-Identifier: Apache-2.0

package s3_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/s3"
)

// A worker makes these calls for a sink. Here the bucket is in memory.
func ExampleSink() {
	ctx, store := context.Background(), s3mem.New()
	check(store.CreateBucket("lake"))
	server := httptest.NewServer(gofakes3.New(store).Server())
	defer server.Close()

	sink, err := connect.Complete(s3.Sink{
		Location: s3.Location{Endpoint: server.URL, Region: "us-east-1", Bucket: "lake", Prefix: "topics", AccessKey: "id", SecretKey: "secret"},
		Format:   "parquet", Folders: "day",
	})
	check(err)
	w, err := sink.Open(ctx, &connect.Task{Connector: "archive", Log: slog.Default()})
	check(err)
	defer w.Close()
	_, err = w.(connect.Resumer).Resume(ctx, []connect.Partition{{Topic: "orders"}})
	check(err)
	check(w.Write(ctx, []connect.Record{{Topic: "orders", Offset: 41, Timestamp: 1714564800000, Value: []byte(`{"id":1,"price":2.5}`)}}))
	check(w.Flush(ctx))

	objects, err := store.ListBucket("lake", nil, gofakes3.ListBucketPage{})
	check(err)
	for _, o := range objects.Contents {
		fmt.Println(o.Key)
	}
	// Output:
	// topics/_millrace/orders+0.json
	// topics/orders/year=2024/month=05/day=01/orders+0+00000000000000000041.parquet
}
