// SPDX-License-Identifier: Apache-2.0

package web_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/web"
)

// A worker makes these calls for the records of a topic.
func ExampleSink() {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Println(r.Method, r.RequestURI, r.Header.Get("Idempotency-Key"), string(body))
	}))
	defer server.Close()

	ctx := context.Background()
	sink, _ := connect.Complete(web.Sink{URL: server.URL + "/${topic}/${key}", Method: "PUT"})
	w, _ := sink.Open(ctx, &connect.Task{Log: slog.Default()})
	defer w.Close()
	fmt.Println(w.Write(ctx, []connect.Record{{Topic: "users", Partition: 3, Offset: 41, Key: []byte("ann/b"), Value: []byte(`{"age":30}`)}}))
	// Output:
	// PUT /users/ann%2Fb users+3+41 {"age":30}
	// <nil>
}
