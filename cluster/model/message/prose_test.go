package message

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// twoWords matches a literal with prose.
var twoWords = regexp.MustCompile(`[a-z]{2} [A-Za-z]{2}`)

// proseSearches returns the literals with several words that a file passes to a search of package strings or regexp.
func proseSearches(t *testing.T, file string, source any) (found []string) {
	f, err := parser.ParseFile(token.NewFileSet(), file, source, 0)
	if err != nil {
		t.Fatal(err)
	}
	search := regexp.MustCompile(`^(strings\.(Contains|Cut|HasPrefix|HasSuffix|Index|LastIndex|TrimPrefix|TrimSuffix)|regexp\.)`)
	for n := range ast.Preorder(f) {
		call, ok := n.(*ast.CallExpr)
		if !ok || !search.MatchString(types.ExprString(call.Fun)) {
			continue
		}
		for n := range ast.Preorder(call.Args[len(call.Args)-1]) {
			if lit, ok := n.(*ast.BasicLit); ok && twoWords.MatchString(lit.Value) {
				found = append(found, lit.Value)
			}
		}
	}
	return found
}

// The packages that read messages search no text for words.
func TestNoCodeReadsProse(t *testing.T) {
	if found := proseSearches(t, "x.go", `package x; var _ = strings.Contains(text, "timed out")`); len(found) != 1 {
		t.Errorf("in the negative control, the test finds %v", found)
	}
	for _, dir := range []string{"cluster", "cmd/internal/web"} {
		err := filepath.WalkDir("../../../"+dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
				return err
			}
			if found := proseSearches(t, file, nil); len(found) > 0 {
				t.Errorf("%s searches for the words %v", file, found)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
