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

// goccy/go-json has no option to keep the digits of a number in an any. For a value inside an any, it also ignores
// marshal methods written for the standard library. So these functions handle a whole any or map[string]any themselves.
// goccy/go-json still checks the syntax.

var (
	anyReaders = json.JoinUnmarshalers(json.UnmarshalFunc(readAny), json.UnmarshalFunc(readMembers))
	anyWriters = json.JoinMarshalers(
		json.MarshalToFunc(func(e *jsontext.Encoder, v *any) error { return writeAny(e, *v) }),
		json.MarshalToFunc(func(e *jsontext.Encoder, v *map[string]any) error { return writeAny(e, *v) }),
	)
)

var errFallback = errors.New("the value needs the standard library")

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
		return errFallback
	}
	return nil
}

func writeAny(e *jsontext.Encoder, v any) error {
	switch v.(type) {
	case map[string]any, []any:
	default:
		if supportOf(v).supported {
			return errors.ErrUnsupported // goccy/go-json then encodes v itself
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
		return nil, errFallback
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
	if supportOf(v) == (support{supported: true}) { // a nested any would call appendAny again with depth 0
		text, err = json.Marshal(v, writing)
	} else {
		text, err = std.Marshal(v, Writing)
	}
	return append(dst, text...), err
}

// A support describes a type found inside an any: whether goccy/go-json can encode it, and whether it contains another
// any.
type support struct{ supported, hasAny bool }

// supportByType caches the results of supportOf.
var supportByType sync.Map

func supportOf(v any) support {
	t := reflect.TypeOf(v)
	known, ok := supportByType.Load(t)
	if !ok {
		seen := map[reflect.Type]bool{}
		supported := t != nil && supports(t, seen)
		known, _ = supportByType.LoadOrStore(t, support{supported, seen[anyType]})
	}
	return known.(support)
}

// isOneNumber reports whether text has only the characters of a number. The encoder checks its syntax later.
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
