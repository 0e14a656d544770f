// SPDX-License-Identifier: Apache-2.0

package storedir

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// Header returns the header that a base on disk has read: its arguments are the results of the read.
// If the header is damaged, the whole DB is to be set aside: the error is a statestore.ErrUnusable.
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
