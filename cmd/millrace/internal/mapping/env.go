// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	celenv "cel.dev/cel-go/common/env"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// maxCost bounds the work of one expression for one record, in CEL's units: about one per operation.
const maxCost = 10_000_000

// baseEnv is the part of the CEL environment that all tasks share.
var baseEnv = sync.OnceValues(func() (*cel.Env, error) {
	dyn := cel.DynType
	replaced := &celenv.LibrarySubset{ExcludeFunctions: []*celenv.Function{
		{Name: operators.Conditional},
		{Name: overloads.TypeConvertString, Overloads: []*celenv.Overload{{ID: overloads.DoubleToString}}},
		{Name: overloads.TypeConvertTimestamp, Overloads: []*celenv.Overload{{ID: overloads.StringToTimestamp}}},
	}}
	own := []cel.EnvOption{cel.Function(operators.Conditional, cel.Overload("conditional", []*cel.Type{cel.BoolType, dyn, dyn}, dyn))}
	for _, op := range binaryOperators {
		replaced.ExcludeFunctions = append(replaced.ExcludeFunctions, &celenv.Function{Name: op.name})
		own = append(own, binary(op.name, dyn, dyn, op.result, op.do))
	}
	return cel.NewCustomEnv(slices.Concat([]cel.EnvOption{cel.StdLib(cel.StdLibSubset(replaced))}, own, []cel.EnvOption{
		cel.Variable("value", dyn), cel.Variable("event", dyn), cel.Variable("key", dyn), cel.Variable("headers", cel.MapType(cel.StringType, dyn)),
		cel.Variable("text", cel.StringType), cel.Variable("topic", cel.StringType), cel.Variable("timestamp", cel.TimestampType),
		cel.OptionalTypes(), cel.EnableIdentifierEscapeSyntax(),
		ext.Strings(), ext.Math(), ext.Lists(), ext.Sets(), ext.Regex(), ext.Bindings(), ext.TwoVarComprehensions(),
		ext.Encoders(ext.EncodersVersion(0)), // later versions add JSON functions that round integers
		binary("div", cel.IntType, cel.IntType, cel.IntType, func(a, b ref.Val) ref.Val { return a.(types.Int).Divide(b) }),
		binary("round", dyn, cel.IntType, dyn, round),
		unary(overloads.TypeConvertTimestamp, cel.StringType, cel.TimestampType, parseTimestamp),
		unary("millis", cel.TimestampType, cel.IntType, func(t ref.Val) ref.Val { return types.Int(t.(types.Timestamp).UnixMilli()) }),
		unary("fromMillis", cel.IntType, cel.TimestampType, func(ms ref.Val) ref.Val {
			return types.Timestamp{Time: time.UnixMilli(int64(ms.(types.Int))).UTC()}
		}),
		cel.Function("without",
			cel.MemberOverload("without_one", []*cel.Type{dyn, cel.StringType}, dyn, cel.BinaryBinding(without)),
			cel.MemberOverload("without_list", []*cel.Type{dyn, cel.ListType(dyn)}, dyn, cel.BinaryBinding(without))),
	})...)
})

// newEnv extends baseEnv with the functions that need d, which holds the original text of the numbers in a task's
// current record.
func newEnv(d digits) (*cel.Env, error) {
	env, err := baseEnv()
	if err != nil {
		return nil, err
	}
	list := []*cel.Type{cel.ListType(cel.DynType)}
	return env.Extend(
		unary(overloads.TypeConvertString, cel.DoubleType, cel.StringType, func(v ref.Val) ref.Val { return types.String(d.text(v)) }),
		unary("sha256", cel.DynType, cel.DynType, d.hash),
		cel.Function("sum",
			cel.Overload("sum_list", list, cel.DynType, cel.UnaryBinding(d.sum)),
			cel.MemberOverload("sum_member", list, cel.DynType, cel.UnaryBinding(d.sum))),
		unary("json.parse", cel.StringType, cel.DynType, func(text ref.Val) ref.Val {
			v, ok := jsondoc.Parse([]byte(text.(types.String)))
			if !ok {
				return types.NewErr("json.parse: %.60q is not JSON", text)
			}
			return d.decode(v)
		}),
		unary("json.encode", cel.DynType, cel.StringType, func(v ref.Val) ref.Val {
			text, err := d.appendJSON(nil, v)
			if err != nil {
				return types.WrapErr(err)
			}
			return types.String(text)
		}))
}

func unary(name string, arg, result *cel.Type, do func(ref.Val) ref.Val) cel.EnvOption {
	return cel.Function(name, cel.Overload("own"+name, []*cel.Type{arg}, result, cel.UnaryBinding(do)))
}

func binary(name string, a, b, result *cel.Type, do func(a, b ref.Val) ref.Val) cel.EnvOption {
	return cel.Function(name, cel.Overload("own"+name, []*cel.Type{a, b}, result, cel.BinaryBinding(do)))
}

// round rounds the decimal digits of x, half away from zero: 1.005 becomes 1.01, although the nearest double is
// slightly less than 1.005.
func round(x, places ref.Val) ref.Val {
	n := places.(types.Int)
	f, ok := toFloat(x)
	switch _, inexact := x.(types.Double); {
	case !ok:
		return types.NewErr("can't round %s", typeOf(x))
	case n < 0 || n > 20:
		return types.NewErr("round: %d places are not between 0 and 20", n)
	case !inexact || math.IsInf(f, 0) || math.IsNaN(f):
		return x
	}
	text := strconv.FormatFloat(f, 'f', -1, 64)
	if _, fraction, _ := strings.Cut(text, "."); len(fraction) <= int(n) {
		return x
	}
	exact, _ := new(big.Rat).SetString(text)
	f, _ = strconv.ParseFloat(exact.FloatString(int(n)), 64)
	return types.Double(f)
}

// A SyntaxError is a mistake in an expression.
type SyntaxError struct {
	Line, Column int // in the expression, from 1
	Cause        string
}

func (e *SyntaxError) Error() string {
	if e.Line > 1 {
		return fmt.Sprintf("%s (line %d of the expression, column %d)", e.Cause, e.Line, e.Column)
	}
	return fmt.Sprintf("%s (column %d of the expression)", e.Cause, e.Column)
}

// Check returns the first mistake in an expression, as a [*SyntaxError].
func Check(expression string) error {
	env, err := newEnv(nil)
	if err == nil {
		_, err = compile(env, nil, expression, cel.DynType)
	}
	return err
}

// An expression is a checked CEL expression that can run as a whole or in parts.
type expression struct {
	env     *cel.Env
	digits  digits
	checked *ast.AST
	program cel.Program
	reads   reads
}

func (x *expression) root() ast.NavigableExpr { return ast.NavigateAST(x.checked) }

// plan returns the program for a part of the expression.
func (x *expression) plan(part ast.Expr) (cel.Program, error) {
	checked := ast.NewCheckedAST(ast.NewAST(part, x.checked.SourceInfo()), x.checked.TypeMap(), x.checked.ReferenceMap())
	return x.env.PlanProgram(checked, cel.CustomDecoratorV2(keepOrder), cel.CustomDecoratorV2(x.digits.mixEquality),
		cel.CostTracking(sizeCost{}), cel.CostLimit(maxCost), cel.OptimizeRegex(interpreter.MatchesRegexOptimization))
}

func compile(env *cel.Env, d digits, text string, want *cel.Type) (x *expression, err error) {
	tree, issues := env.Compile(text)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		cause := strings.TrimSuffix(first.Message, " (in container '')")
		if name, ok := strings.CutPrefix(cause, "undeclared reference to '"); ok && strings.Contains(text, strings.TrimSuffix(name, "'")+"(") {
			cause = "there is no function '" + name
		} else if ok {
			cause += `: the variables are value, event, key, headers, topic, timestamp and text; a string needs quotes, in YAML '"so"'`
		}
		return nil, &SyntaxError{max(first.Location.Line(), 1), max(first.Location.Column(), 0) + 1, cause}
	}
	if got := tree.OutputType(); got.Kind() != types.DynKind && !want.IsAssignableType(got) {
		return nil, fmt.Errorf("the result is of type %v, not %v", got, want.TypeName())
	}
	x = &expression{env: env, digits: d, checked: tree.NativeRep()}
	x.reads = readsOf(x.root())
	x.program, err = x.plan(x.checked.Expr())
	return x, err
}

// sizeCost computes the CEL cost of this package's functions from the size of the data that they handle. CEL already
// knows the costs of its own functions.
type sizeCost struct{}

// CallCost implements CEL's ActualCostEstimator.
func (sizeCost) CallCost(function, _ string, args []ref.Val, result ref.Val) *uint64 {
	size := 0
	switch function {
	case "json.parse", "sum", "sha256":
		size = sizeOf(args[0])
	case operators.Add, "json.encode", "without":
		size = sizeOf(result)
	}
	if size == 0 {
		return nil
	}
	return new(uint64(size))
}

func sizeOf(v ref.Val) int {
	switch v := v.(type) {
	case types.String:
		return len(v) / 10
	case types.Bytes:
		return len(v) / 10
	case *object:
		return len(v.fields)
	case traits.MutableLister: // the result of a macro grows in place
		return 0
	case traits.Lister:
		n, _ := v.Size().(types.Int)
		return int(n)
	}
	return 0
}
