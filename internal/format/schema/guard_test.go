package schema_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/internal/format/schema"
)

// exempt matches the files that may name links themselves.
var exempt = regexp.MustCompile(`_test\.go$|^(` + strings.Join([]string{
	"internal/format/schema", "internal/format/value", "symlinktree", // the schema and the store
	"cmd/marsadm/macro", "cmd/internal/manpages", // the compatible views, and the manual
	"cluster/model/desired",                                      // its key defaults is no path
	"bench", "e2e", "vmtest", "cmd/internal/demo", "cluster/sim", // users of the product
	"cluster/model/history/historytest", "cluster/command/rules/rulestest", // test equipment
	"internal/testkit/memtree", "internal/testkit/overlay",
}, "|") + `)/`)

// directoryLiteral matches a literal that begins a path of the tree.
var directoryLiteral = regexp.MustCompile(`^/?((resource|actual|todo|defaults|local|probe|msg|reason)-(%[sv].*)?$|(ips|defaults|todo-global|userspace)(/|$))`)

// guard finds code that avoids the schema.
type guard struct {
	names []string // of links; only those with a dash, which no other text equals
}

func newGuard(t *testing.T) guard {
	t.Helper()
	var g guard
	for _, r := range schema.Rows() {
		if name := r.Name(); strings.HasPrefix(name, "is-") || strings.HasPrefix(name, "if-") || name == "open-count" || name == "has-emergency" {
			g.names = append(g.names, name)
		}
	}
	return g
}

// findings returns the places in a file at which code builds the path of a link by itself.
func (g guard) findings(t *testing.T, file string, source any) (list []string) {
	t.Helper()
	fset := token.NewFileSet()
	f, err := parser.ParseFile(fset, file, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(f) {
		literal, ok := n.(*ast.BasicLit)
		if !ok {
			continue
		}
		if text, _ := strconv.Unquote(literal.Value); directoryLiteral.MatchString(text) || slices.Contains(g.names, text) {
			list = append(list, fmt.Sprintf("%v: %s", fset.Position(n.Pos()), literal.Value))
		}
	}
	return list
}

// The product takes the paths and values of links from the schema.
func TestProductUsesSchema(t *testing.T) {
	const root = "../../.."
	g, files := newGuard(t), 0
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") && !exempt.MatchString(strings.TrimPrefix(path, root+"/")) {
			files++
			for _, place := range g.findings(t, path, nil) {
				t.Errorf("%s: use a row of package schema", place)
			}
		}
		return err
	})
	if err != nil || files < 300 {
		t.Errorf("%d files were read: %v", files, err)
	}
}

// Negative control: the guard finds each way around the schema.
func TestGuardFinds(t *testing.T) {
	g := newGuard(t)
	for _, code := range []string{`"actual-" + h`, `"ips/ip-a"`,
		`fmt.Sprintf("resource-%s/size", r)`, `dir + "/msg-"`, `name == "is-primary"`} {
		if got := g.findings(t, "x.go", "package x; var _ = "+code); len(got) != 1 {
			t.Errorf("%s: %q, want one finding", code, got)
		}
	}
}
