// SPDX-License-Identifier: Apache-2.0

package jsonschema_test

import (
	"fmt"

	"github.com/millrace/millrace/serde/jsonschema"
	"github.com/millrace/millrace/serde/schema"
)

func ExampleTopic() {
	type Review struct {
		Stars int `json:"stars"`
	}
	registry := schema.Memory() // a program has schema.FromEnv()
	reviews := jsonschema.Topic[string, Review](registry, "reviews",
		schema.Text(`{"type": "object", "properties": {"stars": {"type": "integer", "maximum": 5}}}`))

	record, _ := reviews.ValueSerde().Encode(Review{Stars: 4})
	fmt.Printf("%q\n", record)
	_, err := reviews.ValueSerde().Encode(Review{Stars: 6})
	fmt.Println(err)
	// Output:
	// "\x00\x00\x00\x00\x01{\"stars\":4}"
	// json(Review): the value does not match its schema: at '/stars': maximum: got 6, want 5
}
