// SPDX-License-Identifier: Apache-2.0

package quickjson

import (
	stdv1 "encoding/json"
	stdtext "encoding/json/jsontext"
	std "encoding/json/v2"
	"errors"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/goccy/go-json/jsontext"
	"github.com/goccy/go-json/v2"

	"github.com/millrace/millrace/internal/encoding/serdecore/jsontape"
)

// The library has no option that keeps the digits of a number in an any, and would not call the standard library's methods
// of a type in it. So these functions take an any, or a map of them, as a whole. The library checks their syntax.

var (
	anyReaders = json.JoinUnmarshalers(json.UnmarshalFunc(readAny), json.UnmarshalFunc(readMembers))
	anyWriters = json.JoinMarshalers(
		json.MarshalToFunc(func(e *jsontext.Encoder, v *any) error { return writeAny(e, *v) }),
		json.MarshalToFunc(func(e *jsontext.Encoder, v *map[string]any) error { return writeAny(e, *v) }),
	)
)

var errRefused = errors.New("the value is for the standard library")

func readAny(text []byte, v *any) error {
	t := jsontape.Of(text)
	*v = t.Any(0)
	t.Free()
	return nil
}

func readMembers(text []byte, v *map[string]any) error {
	t := jsontape.Of(text)
	defer t.Free()
	switch t.Kind(0) {
	case stdtext.KindBeginObject:
		*v = t.Members(0, *v)
	case stdtext.KindNull:
		*v = nil
	default:
		return errRefused
	}
	return nil
}

func writeAny(e *jsontext.Encoder, v any) error {
	switch v.(type) {
	case map[string]any, []any:
	default:
		if verdictOn(v).taken {
			return errors.ErrUnsupported // the library goes on with it
		}
	}
	text, err := appendAny(e.AvailableBuffer(), v, maxDepth)
	if err != nil {
		return err
	}
	return e.WriteValue(text)
}

// maxDepth stops the recursion into a map or a slice that contains itself.
const maxDepth = 100

func appendAny(dst []byte, v any, depth int) ([]byte, error) {
	if depth == 0 {
		return nil, errRefused
	}
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...), nil
	case string:
		return stdtext.AppendQuote(dst, v)
	case bool:
		return strconv.AppendBool(dst, v), nil
	case int:
		return strconv.AppendInt(dst, int64(v), 10), nil
	case int64:
		return strconv.AppendInt(dst, v, 10), nil
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			return stdtext.AppendFloat(dst, v, 64), nil
		}
	case stdv1.Number:
		if isOneNumber(string(v)) {
			return append(dst, v...), nil
		}
	case []any:
		if v != nil {
			return appendElements(dst, v, depth)
		}
	case map[string]any:
		if v != nil {
			return appendMembers(dst, v, depth)
		}
	}
	var text []byte
	var err error
	if verdictOn(v) == (verdict{taken: true}) { // a call that could come back here would miss a cycle
		text, err = json.Marshal(v, writing)
	} else {
		text, err = std.Marshal(v, Writing)
	}
	return append(dst, text...), err
}

// A verdict says how the library may write a type that is met in an any.
type verdict struct{ taken, hasAny bool }

// verdicts holds them by type.
var verdicts sync.Map

func verdictOn(v any) verdict {
	t := reflect.TypeOf(v)
	known, ok := verdicts.Load(t)
	if !ok {
		seen := map[reflect.Type]bool{}
		taken := t != nil && takes(t, seen)
		known, _ = verdicts.LoadOrStore(t, verdict{taken, seen[anyType]})
	}
	return known.(verdict)
}

// isOneNumber reports whether text is a number, if it is JSON at all.
func isOneNumber(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(c rune) bool {
		return (c < '0' || c > '9') && c != '-' && c != '+' && c != '.' && c != 'e' && c != 'E'
	})
}

func appendElements(dst []byte, elements []any, depth int) (_ []byte, err error) {
	dst = append(dst, '[')
	for i, e := range elements {
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst, err = appendAny(dst, e, depth-1); err != nil {
			return nil, err
		}
	}
	return append(dst, ']'), nil
}

func appendMembers(dst []byte, members map[string]any, depth int) (_ []byte, err error) {
	names := make([]string, 0, 32)
	for name := range members {
		names = append(names, name)
	}
	slices.Sort(names)
	dst = append(dst, '{')
	for i, name := range names {
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst, err = stdtext.AppendQuote(dst, name); err != nil {
			return nil, err
		}
		if dst, err = appendAny(append(dst, ':'), members[name], depth-1); err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}
