// SPDX-License-Identifier: Apache-2.0

// Package changeop tells change events from other JSON objects. Package connect/change has their format, and depends
// on packages that must recognise them.
package changeop

import "bytes"

// Of returns the "op" of a change event, or "" for any other object. field returns the JSON of one of the object's
// fields without space around it, or nil.
func Of[V ~[]byte](field func(name string) V) string {
	op := field("op")
	if len(op) != len(`"c"`) || op[0] != '"' || !bytes.HasPrefix(field("source"), []byte("{")) {
		return ""
	}
	switch op[1] {
	case 't', 'e':
	case 'r', 'c', 'u', 'd':
		if field("before") == nil && field("after") == nil {
			return ""
		}
	default:
		return ""
	}
	return string(op[1:2])
}
