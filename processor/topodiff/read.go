// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/encoding/charset"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// maxBytes limits the size of a description. It is enough for about 200,000 operators.
const maxBytes = 64 << 20

// Read parses a program's --describe=json output: at most 64 MiB of UTF-8, or of UTF-16 with a byte-order mark.
func Read(r io.Reader) (*processor.Description, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, errors.New("it exceeds the limit for a description, 64 MiB")
	}
	var d processor.Description
	switch err := json.Unmarshal(charset.Decode(text), &d); {
	case err != nil:
		return nil, fmt.Errorf("it is not what --describe=json prints: %w", err)
	case d.Application == "" || len(d.SubTopologies) == 0:
		return nil, errors.New(`it is not what --describe=json prints: "application" or "subTopologies" is missing`)
	case d.Version < 0 || d.Version > plan.DescriptionVersion:
		return nil, fmt.Errorf("the description has version %d: it needs a later release of Millrace", d.Version)
	}
	return &d, nil
}
