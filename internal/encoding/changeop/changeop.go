// SPDX-License-Identifier: Apache-2.0

// Package changeop distinguishes change-data-capture events from other JSON objects. Package connect/change defines the
// event format, but imports packages that need this test, so the test cannot live there.
package changeop

import "bytes"

// Of returns the "op" of a change event, or "" for any other object. The callback must return the JSON of the object's
// field with the given name, without surrounding white space, or nil.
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
