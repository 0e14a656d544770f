// SPDX-License-Identifier: Apache-2.0

package topicdef

import "fmt"

// maxName is the maximum length of a topic name in bytes. With a dash and a partition number appended, it is still a
// valid directory name.
const maxName = 249

// CheckName returns nil if Kafka accepts name as the name of a topic. A name consists of 1 to 249 of the characters
// a-z, A-Z, 0-9, '.', '_' and '-', and is neither "." nor ".." (org.apache.kafka.common.internals.Topic).
func CheckName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("topic %q: the name is empty", name)
	case name == "." || name == "..":
		return fmt.Errorf("topic %q: the name is not allowed", name)
	case len(name) > maxName:
		return fmt.Errorf("topic %q: the name has %d characters, at most %d are allowed",
			name, len(name), maxName)
	}
	for _, r := range name {
		if !inName(r) {
			return fmt.Errorf("topic %q: the name has %q, but only a-z, A-Z, 0-9, '.', '_' and '-' are allowed", name, r)
		}
	}
	return nil
}

func inName(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' ||
		r == '.' || r == '_' || r == '-'
}
