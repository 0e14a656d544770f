// SPDX-License-Identifier: Apache-2.0

package schemas

import "context"

// Latest returns the newest schema of a subject, and the bytes that name it at the beginning of a record.
func (c *Client) Latest(ctx context.Context, subject string) (_ *Doc, prefix []byte, _ error) {
	v, err := c.current.Load().version(ctx, subject, latest)
	return v.Doc, appendID(nil, v.id), ofSubject(subject, err)
}
