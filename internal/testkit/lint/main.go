// Command lint runs the checks of go vet and of staticcheck. It has the command line of staticcheck:
//
//	go run ./internal/testkit/lint ./...
//
// The two programs would each parse and type-check all packages and their dependencies. This one does it once.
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
	cmd.AddAnalyzers(simple.Analyzers...)
	cmd.AddAnalyzers(staticcheck.Analyzers...)
	cmd.AddAnalyzers(stylecheck.Analyzers...)
	cmd.AddAnalyzers(unused.Analyzer)
	cmd.Run()
}
