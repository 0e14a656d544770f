// SPDX-License-Identifier: Apache-2.0

package clientconfig

import (
	"errors"
	"strings"
)

// Pairs parses "name=value,name=value". Its error does not quote the text, which may contain a secret.
func Pairs(text string) (map[string]string, error) {
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, found := strings.Cut(pair, "=")
		if name = strings.TrimSpace(name); found && name != "" {
			pairs[name] = strings.TrimSpace(value)
		} else if strings.TrimSpace(pair) != "" {
			return nil, errors.New("want NAME=VALUE, with commas between several")
		}
	}
	return pairs, nil
}
