// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"fmt"
	"math"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// maxCost bounds one evaluation, in CEL's units: about one per operation.
const maxCost = 100_000

// boundCost rejects an expression that may be too costly even for the smallest data. It returns the options that count
// the cost at run time, unless the expression is cheap for any data: counting slows an evaluation down.
func (e *environment) boundCost(checked *cel.Ast) ([]cel.ProgramOption, error) {
	small, err := e.cel.EstimateCost(checked, sizesUpTo(1))
	if err != nil {
		return nil, err
	}
	if small.Max > maxCost {
		return nil, fmt.Errorf("the expression may cost %d operations, and at most %d are allowed", small.Max, maxCost)
	}
	large, err := e.cel.EstimateCost(checked, sizesUpTo(math.MaxUint32))
	if err != nil || large.Max <= maxCost {
		return nil, err
	}
	return []cel.ProgramOption{cel.CostTracking(actualCost{}), cel.CostLimit(maxCost)}, nil
}

// A sizesUpTo estimates costs for strings, lists and maps of at most this size.
type sizesUpTo uint64

// EstimateSize implements [cost.Estimator].
func (n sizesUpTo) EstimateSize(x cost.AstNode) *cost.SizeEstimate {
	if isNumber(x.Type()) {
		return nil
	}
	return &cost.SizeEstimate{Max: uint64(n)}
}

// EstimateCallCost implements [cost.Estimator].
func (n sizesUpTo) EstimateCallCost(function, _ string, target *cost.AstNode, _ []cost.AstNode) *cost.CallEstimate {
	if function != sumFunction {
		return nil
	}
	size := uint64(n)
	if known := (*target).ComputedSize(); known != nil {
		size = known.Max
	}
	return &cost.CallEstimate{CostEstimate: cost.Estimate{Max: size}}
}

// actualCost counts the calls for which CEL would assume a constant cost.
type actualCost struct{}

// CallCost implements [cost.ActualCostEstimator].
func (actualCost) CallCost(function, _ string, args []ref.Val, result ref.Val) *uint64 {
	switch _, inPlace := result.(traits.MutableLister); {
	case function == sumFunction, function == sortFunction:
		return sizeOf(args[0])
	case function == operators.Add && !inPlace:
		return sizeOf(result)
	}
	return nil
}

func sizeOf(v ref.Val) *uint64 {
	switch v := v.(type) {
	case types.String:
		return new(uint64(len(v)/10 + 1))
	case traits.Sizer:
		n, _ := v.Size().(types.Int)
		return new(uint64(n))
	}
	return nil
}

// checkGrowth rejects the functions whose result can be far larger than their arguments. CEL counts the cost of a call
// only after it, when the memory is spent.
func checkGrowth(x ast.NavigableExpr) error {
	if x.Kind() == ast.CallKind && slices.Contains([]string{"replace", "join", "format"}, x.AsCall().FunctionName()) {
		return fmt.Errorf("%s is not allowed, because the size of its result has no bound", x.AsCall().FunctionName())
	}
	return nil
}
