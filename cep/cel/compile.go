// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"
)

// An environment compiles expressions over one type of event. It is safe for concurrent use.
type environment struct {
	cel    *cel.Env
	shapes *shapes
}

func newEnvironment(event reflect.Type) (*environment, error) {
	shapes, err := newShapes(event)
	if err != nil {
		return nil, err
	}
	e := &environment{shapes: shapes}
	e.cel, err = cel.NewCustomEnv(slices.Concat(
		[]cel.EnvOption{cel.CustomTypeProvider(shapes), cel.CustomTypeAdapter(shapes.Registry)},
		mixedNumbers(), listFunctions(),
		[]cel.EnvOption{
			cel.Variable(eventVariable, shapes.event.typ), cel.Variable(matchVariable, matchType),
			ext.Strings(), ext.Math(), cel.EnableIdentifierEscapeSyntax(), cel.EagerlyValidateDeclarations(true),
			cel.ASTValidators(cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateRegexLiterals()),
		},
	)...)
	return e, err
}

// compile returns the program of an expression, and the stages of the match that it reads.
func (e *environment) compile(expression string) (_ cel.Program, stages []string, _ error) {
	checked, issues := e.cel.Compile(expression)
	if issues.Err() != nil {
		return nil, nil, e.explain(issues.Errors()[0])
	}
	if t := checked.OutputType(); t.Kind() != types.BoolKind && t.Kind() != types.DynKind {
		return nil, nil, fmt.Errorf("the result has type %s, not bool", t)
	}
	tree := checked.NativeRep()
	for _, x := range ast.MatchDescendants(ast.NavigateAST(tree), ast.AllMatcher()) {
		stage, err := stageOf(x)
		if err := errors.Join(err, checkEquality(x), checkGrowth(x)); err != nil {
			at := tree.SourceInfo().GetStartLocation(x.ID())
			return nil, nil, mistake(at.Line(), at.Column(), err.Error())
		}
		stages = append(stages, stage...)
	}
	options, err := e.boundCost(checked)
	if err != nil {
		return nil, nil, err
	}
	sortMaps(tree)
	program, err := e.cel.Program(checked, append(options, cel.CustomDecoratorV2(mixArithmetic), cel.EvalOptions(cel.OptOptimize))...)
	return program, stages, err
}

// stageOf returns the name of the stage that x selects, if x is the variable match.
func stageOf(x ast.NavigableExpr) ([]string, error) {
	if x.Kind() != ast.IdentKind || x.Type().TypeName() != matchType.TypeName() {
		return nil, nil
	}
	if parent, ok := x.Parent(); ok && parent.Kind() == ast.SelectKind {
		return []string{parent.AsSelect().FieldName()}, nil
	}
	return nil, errors.New("match needs the name of a stage, as in match.small")
}

// explain adds the valid choices to an error of CEL's parser or checker.
func (e *environment) explain(issue *cel.Error) error {
	text := strings.TrimSuffix(issue.Message, " (in container '')")
	switch {
	case strings.HasPrefix(text, "undefined field"):
		text += ": " + e.shapes.describe()
	case strings.HasPrefix(text, "undeclared reference"):
		text += ": it is not a function, and the variables are event and match"
	case strings.HasPrefix(text, "type 'list(") && strings.HasSuffix(text, "field selection"):
		text += ": choose an element with first(), last() or [i]"
	}
	return mistake(issue.Location.Line(), issue.Location.Column(), text)
}

// mistake returns an error at a position, whose column counts from 0.
func mistake(line, column int, text string) error {
	if line > 1 {
		return fmt.Errorf("line %d, column %d: %s", line, column+1, text)
	}
	return fmt.Errorf("column %d: %s", max(column, 0)+1, text)
}
