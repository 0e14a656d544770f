// SPDX-License-Identifier: Apache-2.0

package jsonschemacodec

import (
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// FromRows returns an encoder that validates a value against the schema, and appends it. Text that is not JSON is
// treated as a JSON string.
func FromRows(doc *schemaclient.Doc) (schemaclient.Encoder[[]byte], error) {
	s, err := compile(doc)
	return func(dst, data []byte) ([]byte, error) {
		text := jsondoc.Of(data)
		return append(dst, text...), validate(s, text)
	}, err
}
