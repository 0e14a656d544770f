// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// keywords are the attributes that RFC 2253 names. All others are written as numbers.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is one relative distinguished name. Package asn1 decodes a type with this suffix as a SET.
type attributeSET []attribute

// DistinguishedName formats a DER subject as Java's X500Principal does, so that ACLs written for Apache Kafka apply.
// pkix.Name uses a different order, keywords and escapes.
func DistinguishedName(subject []byte) (string, error) {
	var sets []attributeSET
	if _, err := asn1.Unmarshal(subject, &sets); err != nil {
		return "", fmt.Errorf("subject of the certificate: %w", err)
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		var texts []string
		for _, a := range set {
			texts = append(texts, a.text())
		}
		parts = append(parts, strings.Join(texts, "+"))
	}
	return strings.Join(parts, ","), nil
}

func (a attribute) text() string {
	keyword, ok := keywords[a.Type.String()]
	if !ok {
		return fmt.Sprintf("%s=#%x", a.Type, a.Value.FullBytes)
	}
	var value string
	if _, err := asn1.Unmarshal(a.Value.FullBytes, &value); err != nil {
		return fmt.Sprintf("%s=#%x", keyword, a.Value.FullBytes)
	}
	return keyword + "=" + escape(value)
}

func escape(value string) string {
	const blank = " \r" // escaped at both ends
	start, end := len(value)-len(strings.TrimLeft(value, blank)), len(strings.TrimRight(value, blank))
	var out []byte
	for i, c := range []byte(value) {
		switch {
		case c == 0:
			out = append(out, `\00`...)
		case i < start || i >= end || strings.IndexByte(`,=+<>#;"\`, c) >= 0:
			out = append(out, '\\', c)
		default:
			out = append(out, c)
		}
	}
	return string(out)
}
