// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"math"
	"math/big"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// binaryOperators replace CEL's own operators, which reject 2 * 1.5 and truncate 7 / 2 to 3. That strictness does not
// suit JSON, where 7 and 7.0 are the same number.
var binaryOperators = []struct {
	name   string
	result *cel.Type
	do     func(a, b ref.Val) ref.Val
}{
	{operators.Add, cel.DynType, arithmetic{"+", types.Int.Add, (*big.Int).Add, func(a, b float64) float64 { return a + b }, join}.do},
	{operators.Subtract, cel.DynType, arithmetic{"-", types.Int.Subtract, (*big.Int).Sub, func(a, b float64) float64 { return a - b }, subtract}.do},
	{operators.Multiply, cel.DynType, arithmetic{"*", types.Int.Multiply, (*big.Int).Mul, func(a, b float64) float64 { return a * b }, nil}.do},
	{operators.Modulo, cel.DynType, notByZero(arithmetic{"%", types.Int.Modulo, (*big.Int).Rem, math.Mod, nil}.do)},
	{operators.Divide, cel.DynType, notByZero(divide)},
	{operators.Less, cel.BoolType, compare("<", func(c types.Int) bool { return c < 0 })},
	{operators.LessEquals, cel.BoolType, compare("<=", func(c types.Int) bool { return c <= 0 })},
	{operators.Greater, cel.BoolType, compare(">", func(c types.Int) bool { return c > 0 })},
	{operators.GreaterEquals, cel.BoolType, compare(">=", func(c types.Int) bool { return c >= 0 })},
}

// An arithmetic is an arithmetic operator. For two whole numbers its result is exact, or an error if the result needs
// more than 64 bits.
type arithmetic struct {
	sign   string
	ints   func(types.Int, ref.Val) ref.Val
	wide   func(z, a, b *big.Int) *big.Int
	floats func(a, b float64) float64
	others func(a, b ref.Val) ref.Val // handles non-numbers; if it is nil or returns nil, they are not supported
}

func (op arithmetic) do(a, b ref.Val) ref.Val {
	if i, ok := a.(types.Int); ok && b.Type() == types.IntType {
		return op.ints(i, b)
	}
	x, isNumber := toFloat(a)
	y, isNumberToo := toFloat(b)
	switch {
	case isWhole(a) && isWhole(b):
		return fromBig(op.wide(new(big.Int), toBig(a), toBig(b)))
	case isNumber && isNumberToo:
		return types.Double(op.floats(x, y))
	case op.others != nil:
		if v := op.others(a, b); v != nil && !isMismatch(v) {
			return v
		}
	}
	return mismatch(a, op.sign, b)
}

// join implements + for non-numbers. For two maps, the fields of the second replace those of the first.
func join(a, b ref.Val) ref.Val {
	if adder, ok := a.(traits.Adder); ok {
		return adder.Add(b)
	}
	first, isMap := asObject(a)
	second, isMapToo := asObject(b)
	if isMap && isMapToo {
		return first.merge(second)
	}
	return nil
}

func subtract(a, b ref.Val) ref.Val {
	if s, ok := a.(traits.Subtractor); ok {
		return s.Subtract(b)
	}
	return nil
}

// divide returns the quotient as a double. A whole quotient that a double can't hold exactly stays an integer.
func divide(a, b ref.Val) ref.Val {
	x, isNumber := toFloat(a)
	y, isNumberToo := toFloat(b)
	if !isNumber || !isNumberToo {
		return mismatch(a, "/", b)
	}
	if math.Abs(x/y) >= 1<<53 && isWhole(a) && isWhole(b) {
		if q, rest := new(big.Int).QuoRem(toBig(a), toBig(b), new(big.Int)); rest.Sign() == 0 {
			return fromBig(q)
		}
	}
	return types.Double(x / y)
}

func notByZero(do func(a, b ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if y, ok := toFloat(b); ok && y == 0 {
			return types.NewErr("division by zero")
		}
		return do(a, b)
	}
}

func compare(sign string, holds func(types.Int) bool) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if c, ok := a.(traits.Comparer); ok {
			if order, ok := c.Compare(b).(types.Int); ok {
				return types.Bool(holds(order))
			}
		}
		return mismatch(a, sign, b)
	}
}

func isMismatch(v ref.Val) bool {
	err, ok := v.(*types.Err)
	return ok && err.Error() == "no such overload"
}

func mismatch(a ref.Val, sign string, b ref.Val) ref.Val {
	hint := ""
	if a.Type() == types.StringType || b.Type() == types.StringType {
		hint = ": convert with int(x), double(x) or string(x)"
	}
	return types.NewErr("there is no %s %s %s%s", typeOf(a), sign, typeOf(b), hint)
}

func typeOf(v ref.Val) string {
	if v.Type() == types.NullType {
		return "null"
	}
	return v.Type().TypeName()
}

func toFloat(v ref.Val) (float64, bool) {
	switch v := v.(type) {
	case types.Int:
		return float64(v), true
	case types.Uint:
		return float64(v), true
	case types.Double:
		return float64(v), true
	}
	return 0, false
}

func isWhole(v ref.Val) bool { return v.Type() == types.IntType || v.Type() == types.UintType }

func toBig(v ref.Val) *big.Int {
	if u, ok := v.(types.Uint); ok {
		return new(big.Int).SetUint64(uint64(u))
	}
	return big.NewInt(int64(v.(types.Int)))
}

func fromBig(n *big.Int) ref.Val {
	switch {
	case n.IsInt64():
		return types.Int(n.Int64())
	case n.IsUint64():
		return types.Uint(n.Uint64())
	}
	return types.NewErr("integer overflow")
}
