// SPDX-License-Identifier: Apache-2.0

package task

// Moved returns the metadata for a position whose unprocessed records were copied, in order and without any others, to
// the given offset. The records keep their numbers, by which patterns and DropDuplicates recognize them.
func (at Origin) Moved(to int64) string {
	m, ok := decodeTimes(at.Metadata)
	if !ok {
		return at.Metadata
	}
	cursor := CursorOf(at)
	cursor.Next = nil
	m.cursor = cursor.Append(nil, to)
	return m.encode()
}
