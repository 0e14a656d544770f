// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"crypto/sha256"
	"encoding/hex"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// text formats a number. A number from the input record keeps its original digits. A computed number gets the shortest
// text that parses back to it.
func (d digits) text(v ref.Val) string {
	f, ok := v.(types.Double)
	if !ok {
		return string(v.ConvertToType(types.StringType).(types.String))
	}
	if text, ok := d[float64(f)]; ok {
		return string(text)
	}
	return strconv.FormatFloat(float64(f), 'f', -1, 64)
}

// decimal matches the numbers that are short enough to convert to a big.Rat quickly. It is compiled on first use,
// because that takes a fifth of a short command's time.
var decimal = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[-+]?(\d{1,1000}(\.\d{0,1000})?|\.\d{1,1000})([eE][-+]?\d{1,3})?$`)
})

func exact(text string) (*big.Rat, bool) {
	if !decimal().MatchString(text) {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// sum adds a list's numbers in decimal arithmetic, so 0.1 and 0.2 give 0.3. Like SQL, it skips nulls.
func (d digits) sum(list ref.Val) ref.Val {
	total, whole := new(big.Rat), true
	for it := list.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		v, _ := present(it.Next())
		if v == types.NullValue {
			continue
		}
		if _, ok := toFloat(v); !ok {
			return types.NewErr("sum needs numbers, not %s", typeOf(v))
		}
		n, ok := exact(d.text(v))
		if !ok {
			return types.NewErr("sum: a number is too long or not finite")
		}
		total.Add(total, n)
		whole = whole && isWhole(v)
	}
	if whole {
		return fromBig(total.Num())
	}
	places, _ := total.FloatPrec()
	return d.decodeNumber([]byte(total.FloatString(max(places, 1))))
}

// hash returns the SHA-256 of a value, in hex. It hashes the bytes that the value would have as a key. Null stays null.
func (d digits) hash(v ref.Val) ref.Val {
	data, err := d.data(v)
	switch {
	case err != nil:
		return types.WrapErr(err)
	case data == nil:
		return types.NullValue
	}
	sum := sha256.Sum256(data)
	return types.String(hex.EncodeToString(sum[:]))
}

// parseTimestamp reads RFC 3339 and the dates and timestamps of databases. A time without a zone is in UTC.
func parseTimestamp(v ref.Val) ref.Val {
	text := strings.Replace(string(v.(types.String)), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z07", time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil && t.Year() > 0 {
			return types.Timestamp{Time: t}
		}
	}
	return types.NewErr("timestamp: %.60q is not in the format 2024-02-29, 2024-02-29T12:00:00 or 2024-02-29T12:00:00Z", v)
}

// equal is CEL's equality, except that a number also equals its text: 7 == "7".
func (d digits) equal(a, b ref.Val) bool {
	if b.Type() == types.StringType {
		a, b = b, a
	}
	text, isText := a.(types.String)
	if f, isNumber := toFloat(b); !isText || !isNumber || math.IsNaN(f) {
		return types.Equal(a, b) == types.True
	}
	x, ok := exact(strings.TrimSpace(string(text)))
	y, okToo := exact(d.text(b))
	return ok && okToo && x.Cmp(y) == 0
}

func (d digits) contains(v, in ref.Val) ref.Val {
	switch in := in.(type) {
	case traits.Lister:
		for it := in.Iterator(); it.HasNext() == types.True; {
			if d.equal(v, it.Next()) {
				return types.True
			}
		}
		return types.False
	case traits.Container:
		return in.Contains(v)
	}
	return mismatch(v, "in", in)
}

// mixEquality makes the operators ==, != and "in" compare with d.equal. It replaces them in the compiled program,
// because CEL does not let an environment redefine them.
func (d digits) mixEquality(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := i.(interpreter.InterpretableCall)
	if !ok {
		return i, nil
	}
	var do func(args ...ref.Val) ref.Val
	switch name := call.Function(); name {
	case operators.Equals, operators.NotEquals:
		do = func(args ...ref.Val) ref.Val {
			return types.Bool(d.equal(args[0], args[1]) == (name == operators.Equals))
		}
	case operators.In:
		do = func(args ...ref.Val) ref.Val { return d.contains(args[0], args[1]) }
	default:
		return i, nil
	}
	return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), do), nil
}
