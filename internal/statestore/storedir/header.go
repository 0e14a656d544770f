// SPDX-License-Identifier: Apache-2.0

package storedir

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// Header parses the header of a backing store on disk. Its arguments are the results of reading the header's bytes. If
// the header is corrupt, the error wraps statestore.ErrUnusable, so that the whole DB is renamed and rebuilt.
func Header(body []byte, ok bool, err error) (statestore.Header, bool, error) {
	if err != nil || !ok {
		return statestore.Header{}, false, err
	}
	h, err := statestore.ParseHeader(body)
	if err != nil {
		return statestore.Header{}, false, fmt.Errorf("%w: %w", statestore.ErrUnusable, err)
	}
	return h, true, nil
}
