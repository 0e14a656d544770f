// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"fmt"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/env"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// arithmetic has the operators that take an integer with a double.
var arithmetic = map[string]func(a, b ref.Val) ref.Val{
	operators.Add:      by(traits.Adder.Add),
	operators.Subtract: by(traits.Subtractor.Subtract),
	operators.Multiply: by(traits.Multiplier.Multiply),
	operators.Divide:   by(traits.Divider.Divide),
}

// by returns an operator that converts both operands to double if one is a double.
func by[Trait any](method func(Trait, ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if (a.Type() == types.DoubleType || b.Type() == types.DoubleType) && isNumber(a.Type()) && isNumber(b.Type()) {
			a, b = a.ConvertToType(types.DoubleType), b.ConvertToType(types.DoubleType)
		}
		if operand, ok := a.(Trait); ok {
			return method(operand, b)
		}
		return types.MaybeNoSuchOverloadErr(a)
	}
}

func isNumber(of ref.Type) bool {
	t, ok := of.(*types.Type)
	return ok && (t.Kind() == types.IntKind || t.Kind() == types.UintKind || t.Kind() == types.DoubleKind)
}

// mixedNumbers declares the standard library, with operators that accept numbers of different types. JSON has only one
// type of number, so the author of a rule need not know which one the program has chosen.
func mixedNumbers() []cel.EnvOption {
	anyTwo := []*cel.Type{cel.DynType, cel.DynType} // checkEquality is stricter
	options := []cel.EnvOption{
		cel.StdLib(cel.StdLibSubset(&env.LibrarySubset{ExcludeFunctions: []*env.Function{{Name: operators.Equals}, {Name: operators.NotEquals}}})),
		cel.Function(operators.Equals, cel.Overload(overloads.Equals, anyTwo, cel.BoolType)),
		cel.Function(operators.NotEquals, cel.Overload(overloads.NotEquals, anyTwo, cel.BoolType)),
		cel.CrossTypeNumericComparisons(true),
	}
	for name := range arithmetic {
		for _, integer := range []*cel.Type{cel.IntType, cel.UintType} {
			options = append(options, cel.Function(name,
				cel.Overload(fmt.Sprint(name, integer, "_double"), []*cel.Type{integer, cel.DoubleType}, cel.DoubleType),
				cel.Overload(fmt.Sprint(name, "double_", integer), []*cel.Type{cel.DoubleType, integer}, cel.DoubleType)))
		}
	}
	return options
}

// mixArithmetic implements the arithmetic that mixedNumbers declares.
func mixArithmetic(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || arithmetic[call.Function()] == nil {
		return step, nil
	}
	do := arithmetic[call.Function()]
	return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
		return do(args[0], args[1])
	}), nil
}

// checkEquality rejects == and != between values that are never equal.
func checkEquality(x ast.NavigableExpr) error {
	if x.Kind() != ast.CallKind || x.AsCall().FunctionName() != operators.Equals && x.AsCall().FunctionName() != operators.NotEquals {
		return nil
	}
	a, b := x.Children()[0].Type(), x.Children()[1].Type()
	if a.IsAssignableType(b) || b.IsAssignableType(a) || isNumber(a) && isNumber(b) || a.Kind() == types.NullTypeKind || b.Kind() == types.NullTypeKind {
		return nil
	}
	return fmt.Errorf("values of the types %s and %s are never equal", a, b)
}
