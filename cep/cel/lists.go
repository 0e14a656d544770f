// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

const (
	sumFunction  = "sum"
	sortFunction = "@sortedKeys" // only sortMaps can call it
)

// listFunctions declares first, last and sum, and the function that sortMaps needs.
func listFunctions() []cel.EnvOption {
	element := cel.TypeParamType("T")
	end := func(name string, index func(size types.Int) types.Int) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("list_"+name, []*cel.Type{cel.ListType(element)}, element, cel.UnaryBinding(func(v ref.Val) ref.Val {
			list := v.(traits.Lister)
			if size := list.Size().(types.Int); size > 0 {
				return list.Get(index(size))
			}
			return types.NewErr("%s() of an empty list", name)
		})))
	}
	sumOf := func(zero ref.Val) cel.FunctionOpt {
		t := zero.Type().(*types.Type)
		return cel.MemberOverload("sum_"+t.String(), []*cel.Type{cel.ListType(t)}, t, cel.UnaryBinding(func(v ref.Val) ref.Val {
			sum := zero
			for it := v.(traits.Lister).Iterator(); it.HasNext() == types.True; {
				sum = arithmetic[operators.Add](sum, it.Next())
			}
			return sum
		}))
	}
	return []cel.EnvOption{
		end("first", func(types.Int) types.Int { return 0 }),
		end("last", func(size types.Int) types.Int { return size - 1 }),
		cel.Function(sumFunction, sumOf(types.Int(0)), sumOf(types.Uint(0)), sumOf(types.Double(0))),
		cel.Function(sortFunction, cel.Overload("sorted_keys", []*cel.Type{cel.DynType}, cel.DynType, cel.UnaryBinding(sortedKeys))),
	}
}

// sortMaps makes macros such as filter visit the keys of a map in ascending order. Go's random order would make their
// results, and their cost, differ between two runs.
func sortMaps(tree *ast.AST) {
	build, id := ast.NewExprFactory(), ast.MaxID(tree)
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() != ast.ComprehensionKind {
			return
		}
		if loop := x.AsComprehension(); tree.GetType(loop.IterRange().ID()).Kind() != types.ListKind {
			id++
			x.SetKindCase(build.NewComprehension(x.ID(), build.NewCall(id, sortFunction, loop.IterRange()),
				loop.IterVar(), loop.AccuVar(), loop.AccuInit(), loop.LoopCondition(), loop.LoopStep(), loop.Result()))
		}
	}))
}

// sortedKeys returns the keys of a map as a list, and any other value unchanged.
func sortedKeys(v ref.Val) ref.Val {
	m, ok := v.(traits.Mapper)
	if !ok {
		return v
	}
	var keys []ref.Val
	for it := m.Iterator(); it.HasNext() == types.True; {
		keys = append(keys, it.Next())
	}
	slices.SortFunc(keys, compareKeys)
	return types.NewRefValList(types.DefaultTypeAdapter, keys)
}

// compareKeys orders keys by the name of their type, and then by value.
func compareKeys(a, b ref.Val) int {
	if a.Type() != b.Type() {
		a, b = types.String(a.Type().TypeName()), types.String(b.Type().TypeName())
	}
	var order types.Int
	if key, ok := a.(traits.Comparer); ok {
		order, _ = key.Compare(b).(types.Int)
	}
	return int(order)
}
