// SPDX-License-Identifier: Apache-2.0

package records

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/serde"
)

// A byteType converts a key or value between its binary encoding and text. A nil byteType leaves the data unchanged.
type byteType func(b []byte) ([]byte, error)

// typeNames are the valid values of --keys and --values, in the order of the help.
var typeNames = []string{"text", "int32", "int64", "float32", "float64", "uuid", "time", "msgpack"}

// parseType finds a type by its name.
func parseType(flag, name string) (byteType, error) {
	switch name {
	case "text":
		return nil, nil
	case "int32":
		return as(serde.Int32, func(v int32) any { return v }), nil
	case "int64":
		return as(serde.Int64, func(v int64) any { return v }), nil
	case "float32":
		return as(serde.Float32, func(v float32) any { return v }), nil
	case "float64":
		return as(serde.Float64, func(v float64) any { return v }), nil
	case "uuid":
		return as(serde.UUID, func(v uuid.UUID) any { return v }), nil
	case "time":
		return as(serde.Time, func(v time.Time) any { return v.UTC().Format(time.RFC3339Nano) }), nil
	case "msgpack":
		return fromMsgpack, nil
	}
	return nil, cli.Usagef("--%s %s: want one of %s", flag, name, strings.Join(typeNames, ", "))
}

func as[T any](s serde.Serde[T], show func(T) any) byteType {
	return func(b []byte) ([]byte, error) {
		v, err := s.Decode(b)
		if err != nil {
			return nil, err
		}
		return fmt.Append(nil, show(v)), nil
	}
}

// fromMsgpack shows MessagePack as JSON.
func fromMsgpack(b []byte) ([]byte, error) {
	var v any
	if err := msgpack.Unmarshal(b, &v); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// readTypes converts a record's key and value to text, in place.
func readTypes(r *kgo.Record, key, value byteType) error {
	for _, part := range []struct {
		name string
		of   byteType
		b    *[]byte
	}{{"key", key, &r.Key}, {"value", value, &r.Value}} {
		if part.of == nil || *part.b == nil {
			continue
		}
		text, err := part.of(*part.b)
		if err != nil {
			return fmt.Errorf("%s of %s:%d at offset %d: %w", part.name, r.Topic, r.Partition, r.Offset, err)
		}
		*part.b = text
	}
	return nil
}
