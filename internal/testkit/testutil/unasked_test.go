package testutil

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The tests in this file keep what marsd does unasked in the runner of cluster/controller.

// forProductFiles calls visit for each Go file below a directory of the module that is no test.
func forProductFiles(t *testing.T, dir string, visit func(name, text string)) {
	root := os.DirFS("../../..")
	err := fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(root, name)
		visit(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStructureOneOpenerOfSessions(t *testing.T) {
	use := regexp.MustCompile(`\.InDaemon\b|\bInDaemon\(`)
	var users []string
	forProductFiles(t, "cluster", func(name, text string) {
		for range use.FindAllString(text, -1) {
			users = append(users, name)
		}
	})
	want := []string{"cluster/command/control/indaemon.go", "cluster/controller/runner_node.go"}
	if !slices.Equal(users, want) {
		t.Errorf("InDaemon is declared and used in %q, want %q: call runner.Node.Session", users, want)
	}
}

func TestStructureNoEndlessLoopInCommands(t *testing.T) {
	forProductFiles(t, "cluster/command", func(name, text string) {
		for _, place := range endlessLoops(t, name, text) {
			t.Errorf("%s: only the context of the caller ends this loop: make it a controller", place)
		}
	})
}

// Negative control: endlessLoops tells the loops of a daemon from the waits of a command.
func TestStructureFindsEndlessLoops(t *testing.T) {
	for body, endless := range map[string]bool{
		"for { work() }": true,
		"for wait.Sleep(ctx, d) == nil { work() }":                                               true,
		"for on && wait.For(ctx, ch) == nil { work() }":                                          true,
		"for ctx.Err() == nil { work() }":                                                        true,
		"for range ticker.C { work() }":                                                          true,
		"for { work(); if wait.For(ctx, ch) != nil { return } }":                                 true,
		"for { if err := wait.Sleep(ctx, d); err != nil { return } }":                            true,
		"for { select { case <-ctx.Done(): return; case <-ch: work() } }":                        true,
		"for { go func() { return }() }":                                                         true,
		"for { for range list { break } }":                                                       true,
		"go func() { for wait.Sleep(ctx, d) == nil { work() } }()":                               true,
		"for { if done() { return } }":                                                           false,
		"for wait.Sleep(ctx, d) == nil { if done() { break } }":                                  false,
		"for failed == nil && wait.Sleep(ctx, d) == nil { failed = work() }":                     false,
		"for i := 0; i < n; i++ { work() }":                                                      false,
		"for range list { work() }":                                                              false,
		"own, stop := context.WithCancel(ctx); go func() { for wait.Sleep(own, d) == nil {} }()": false,
	} {
		found := endlessLoops(t, "x.go", "package x; func f() { "+body+" }")
		if (len(found) > 0) != endless {
			t.Errorf("%s: found %v, want an endless loop: %v", body, found, endless)
		}
	}
}

// contextTest matches an expression that tells whether a context has ended, and captures the name of the context.
var contextTest = regexp.MustCompile(`wait\.(?:Sleep|For)\((\w+)|(\w+)\.(?:Err|Done)\(\)`)

// endlessLoops returns the places of the loops that nothing ends but a context from outside of their function. A loop
// that renews a lease is not among them, because the function that starts it makes its context, and hands out its end.
func endlessLoops(t *testing.T, name, text string) (places []string) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		own := ownContexts(decl)
		for node := range ast.Preorder(decl) {
			if body := unboundedBody(node, own); body != nil && !hasExit(body, true) {
				places = append(places, files.Position(node.Pos()).String())
			}
		}
	}
	return places
}

// ownContexts returns the names of the contexts that a function derives.
func ownContexts(decl ast.Decl) (names []string) {
	for node := range ast.Preorder(decl) {
		assign, ok := node.(*ast.AssignStmt)
		if ok && strings.HasPrefix(types.ExprString(assign.Rhs[0]), "context.With") {
			names = append(names, types.ExprString(assign.Lhs[0]))
		}
	}
	return names
}

// unboundedBody returns the body of a loop whose header does not end it; else nil.
func unboundedBody(node ast.Node, ownContexts []string) *ast.BlockStmt {
	switch loop := node.(type) {
	case *ast.RangeStmt:
		over := types.ExprString(loop.X)
		if strings.HasSuffix(over, ".C") || strings.HasPrefix(over, "time.Tick(") {
			return loop.Body
		}
	case *ast.ForStmt:
		if loop.Cond == nil {
			return loop.Body
		}
		match := contextTest.FindStringSubmatch(types.ExprString(loop.Cond))
		if match == nil || slices.Contains(ownContexts, match[1]+match[2]) {
			return nil
		}
		if !assignsTo(loop.Body, loop.Cond) {
			return loop.Body
		}
	}
	return nil
}

// assignsTo reports whether a body changes a variable of a condition.
func assignsTo(body *ast.BlockStmt, cond ast.Expr) bool {
	variables := regexp.MustCompile(`\w+`).FindAllString(types.ExprString(cond), -1)
	for node := range ast.Preorder(body) {
		assign, ok := node.(*ast.AssignStmt)
		if ok && assign.Tok == token.ASSIGN && slices.Contains(variables, types.ExprString(assign.Lhs[0])) {
			return true
		}
	}
	return false
}

// hasExit reports whether a part of a loop leaves that loop for another reason than the end of a context. breaks tells
// whether a plain break in that part would leave it.
func hasExit(part ast.Node, breaks bool) (found bool) {
	ast.Inspect(part, func(node ast.Node) bool {
		if found || node == nil {
			return false
		}
		switch n := node.(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			found = true
		case *ast.BranchStmt:
			found = n.Tok == token.BREAK && (breaks || n.Label != nil)
		case *ast.IfStmt:
			return !testsContext(n.Init) && !testsContext(n.Cond)
		case *ast.CommClause:
			return !testsContext(n.Comm)
		case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
			if node != part {
				found = hasExit(node, false)
				return false
			}
		}
		return true
	})
	return found
}

// testsContext reports whether a statement or a condition does nothing but test whether a context has ended.
func testsContext(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.AssignStmt:
		return testsContext(n.Rhs[0])
	case *ast.ExprStmt:
		return testsContext(n.X)
	case ast.Expr:
		text := types.ExprString(n)
		return contextTest.MatchString(text) && !strings.Contains(text, "||")
	}
	return false
}
