//go:build lint

package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/analysis"
)

var (
	hiddenStatement = newSyntaxCheck("hiddenstatement",
		"report a statement in the header of an if or switch that does not test its result", checkHeader)
	hiddenWork = newSyntaxCheck("hiddenwork",
		"report a return statement with several results, one of which runs a function literal of several lines", checkReturn)
	mixedCondition = newSyntaxCheck("mixedcondition",
		"report a condition that mixes && and || without parentheses", checkOperators)
)

// newSyntaxCheck returns an analyzer that calls check for each node of each file.
func newSyntaxCheck(name, doc string, check func(*analysis.Pass, ast.Node)) *analysis.Analyzer {
	run := func(pass *analysis.Pass) (any, error) {
		for _, file := range pass.Files {
			for node := range ast.Preorder(file) {
				check(pass, node)
			}
		}
		return nil, nil
	}
	return &analysis.Analyzer{Name: name, Doc: doc, Run: run}
}

// checkReturn reports a return statement that does the work of its function while it lists the results.
func checkReturn(pass *analysis.Pass, node ast.Node) {
	statement, ok := node.(*ast.ReturnStmt)
	if !ok || len(statement.Results) < 2 {
		return
	}
	line := func(pos token.Pos) int { return pass.Fset.Position(pos).Line }
	for _, result := range statement.Results {
		call, ok := result.(*ast.CallExpr)
		if !ok {
			continue
		}
		for _, argument := range call.Args {
			if literal, ok := argument.(*ast.FuncLit); ok && line(literal.Pos()) < line(literal.End()) {
				pass.Reportf(call.Pos(), "the return statement hides this call; give it a statement of its own")
			}
		}
	}
}

// checkHeader reports an if or switch whose header hides a statement.
func checkHeader(pass *analysis.Pass, node ast.Node) {
	var header ast.Stmt
	var tested []ast.Expr
	switch s := node.(type) {
	case *ast.IfStmt:
		header = s.Init
		tested = []ast.Expr{s.Cond}
	case *ast.SwitchStmt:
		header = s.Init
		if s.Tag != nil {
			tested = []ast.Expr{s.Tag}
		}
		for _, clause := range s.Body.List {
			tested = append(tested, clause.(*ast.CaseClause).List...)
		}
	}
	if header != nil && !belongsInHeader(header, tested) {
		pass.Reportf(header.Pos(), "the header hides this statement; give it a line of its own")
	}
}

// belongsInHeader reports whether a statement declares variables, or assigns a result that a tested expression uses.
func belongsInHeader(statement ast.Stmt, tested []ast.Expr) bool {
	assignment, ok := statement.(*ast.AssignStmt)
	if !ok {
		return false
	}
	if assignment.Tok == token.DEFINE {
		return true
	}
	return slices.ContainsFunc(assignment.Lhs, func(target ast.Expr) bool { return occursIn(tested, target) })
}

// occursIn reports whether one of the expressions contains target.
func occursIn(expressions []ast.Expr, target ast.Expr) bool {
	text := types.ExprString(target)
	for _, expression := range expressions {
		for node := range ast.Preorder(expression) {
			if part, ok := node.(ast.Expr); ok && types.ExprString(part) == text {
				return true
			}
		}
	}
	return false
}

// checkOperators reports each operand of || that is an && without parentheses.
func checkOperators(pass *analysis.Pass, node ast.Node) {
	or, ok := node.(*ast.BinaryExpr)
	if !ok || or.Op != token.LOR {
		return
	}
	for _, operand := range []ast.Expr{or.X, or.Y} {
		if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
			pass.Reportf(and.Pos(), "the condition mixes && and ||; name its parts, or put them into parentheses")
		}
	}
}
