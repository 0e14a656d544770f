// SPDX-License-Identifier: Apache-2.0

package opensearch_test

import (
	"fmt"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/opensearch"
)

// A worker completes and checks a sink in this way before it opens it.
func ExampleSink() {
	sink, err := connect.Complete(opensearch.Sink{URLs: []string{"https://search.example:9200"}, User: "millrace", Password: "secret"})
	fmt.Println(sink.Index, sink.Method, sink.Versions, err)

	sink.Index = "Products"
	fmt.Println(sink.Check())
	// Output:
	// ${topic} insert external <nil>
	// index: "Products" must be in lower case
}
