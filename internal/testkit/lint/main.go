//go:build lint

// Command lint runs the checks of go vet and of staticcheck, and refuses hidden statements and mixed conditions. It has
// the command line of staticcheck:
//
//	go run -tags lint ./internal/testkit/lint -tags lint,e2e ./...
//
// The two programs would each parse and type-check all packages and their dependencies. This one does it once. The build
// tag saves `go test ./...` the compilation of 270 packages that only the linter needs.
//
// Staticcheck does not resolve ast.Ident.Obj, and does not read files that a build constraint excludes. So the vet checks
// testinggoroutine, sigchanyzer, buildtag and directive miss some cases here, and httpresponse is left out because it
// would report correct code. make test-all also runs go vet itself.
package main

import (
	"os"
	"slices"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/httpresponse"
	"golang.org/x/tools/go/analysis/suite/vet"
	"honnef.co/go/tools/lintcmd"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"
)

func main() {
	cmd := lintcmd.NewCommand("lint")
	cmd.ParseFlags(os.Args[1:])
	cmd.AddBareAnalyzers(slices.DeleteFunc(vet.Suite, func(a *analysis.Analyzer) bool { return a == httpresponse.Analyzer })...)
	cmd.AddBareAnalyzers(hiddenStatement, hiddenWork, mixedCondition)
	cmd.AddAnalyzers(simple.Analyzers...)
	cmd.AddAnalyzers(staticcheck.Analyzers...)
	cmd.AddAnalyzers(stylecheck.Analyzers...)
	cmd.AddAnalyzers(unused.Analyzer)
	cmd.Run()
}
