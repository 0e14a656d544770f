// SPDX-License-Identifier: Apache-2.0

package protocodec

import (
	"encoding/binary"
	"errors"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A Kafka record identifies its message type by a path of indexes: [1, 0] is the first message nested in the file's
// second message. The path is encoded as its length and then each index, all as zigzag varints. The common path [0] is
// shortened to a single zero.

// A scope is a file or a message.
type scope interface {
	Messages() protoreflect.MessageDescriptors
}

// declared returns the messages declared in a scope, without the generated entry types of maps.
func declared(s scope) (all []protoreflect.MessageDescriptor) {
	for i := range s.Messages().Len() {
		if m := s.Messages().Get(i); !m.IsMapEntry() {
			all = append(all, m)
		}
	}
	return all
}

func appendIndexes(dst []byte, m protoreflect.MessageDescriptor) []byte {
	var path []int
	for ; m != nil; m, _ = m.Parent().(protoreflect.MessageDescriptor) {
		path = append(path, slices.Index(declared(m.Parent().(scope)), m))
	}
	if slices.Equal(path, []int{0}) {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(path)))
	for _, i := range slices.Backward(path) {
		dst = binary.AppendVarint(dst, int64(i))
	}
	return dst
}

var errIndexes = errors.New("the message indexes name no message of the schema")

func readIndexes(src []byte, in scope) (m protoreflect.MessageDescriptor, rest []byte, _ error) {
	count, n := binary.Varint(src)
	if n <= 0 || count < 0 {
		return nil, nil, errIndexes
	}
	if count > 0 { // with a count of 0, the loop reads that same byte again as the index 0
		src = src[n:]
	}
	for range max(count, 1) {
		i, n := binary.Varint(src)
		all := declared(in)
		if n <= 0 || i < 0 || i >= int64(len(all)) {
			return nil, nil, errIndexes
		}
		m, in, src = all[i], all[i], src[n:]
	}
	return m, src, nil
}

// sameName returns the message of a file that is named and nested like m, or nil.
func sameName(file scope, m protoreflect.MessageDescriptor) protoreflect.MessageDescriptor {
	if outer, nested := m.Parent().(protoreflect.MessageDescriptor); nested {
		if outer = sameName(file, outer); outer == nil {
			return nil
		}
		file = outer
	}
	return file.Messages().ByName(m.Name())
}
