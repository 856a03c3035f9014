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

// The trees in cluster/internal/cli/adm/testdata/why have the other texts, with the advice for them.
func TestLegacyArguments(t *testing.T) {
	for _, c := range []struct{ key, text, want string }{
		{KeyDeadDevice, "/dev/loop3, an earlier block device of r0 on a, gives only I/O errors", `dead-device path="/dev/loop3"`},
		{KeyConnection + "b", "connection to 'b' (10.9.0.2) could not be established: status = -111", `other cause="status = -111"`},
		{KeyBroken, `broken links are ignored, set them again: ips/ip-b: bad value; want ADDR; it counts as missing; ` +
			`resource-r0/size: "much": bad value; "512" stays in force; and 2 more`, `broken-links resource-r0/size="512"`},
		{"err-log", "log of r0 on a: the emergency limit has timed out", ""},
	} {
		if got := legacyReason(Of("r0", "a"), c.key, c.text).String(); got != c.want {
			t.Errorf("%s: reason %s, want %s", c.text, got, c.want)
		}
	}
}

// twoWords matches a literal with prose.
var twoWords = regexp.MustCompile(`[a-z]{2} [A-Za-z]{2}`)

// proseSearches returns the literals with several words that a file passes to a search of package strings or regexp.
func proseSearches(t *testing.T, file string) (found []string) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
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

// The packages that read messages search no text for words. legacy.go is the negative control.
func TestOnlyLegacyReadsProse(t *testing.T) {
	for _, dir := range []string{"cluster", "cmd/internal/web"} {
		err := filepath.WalkDir("../../../../"+dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
				return err
			}
			if found := proseSearches(t, file); (len(found) > 0) != strings.HasSuffix(file, "message/legacy.go") {
				t.Errorf("%s searches for the words %v; only legacy.go may, and does", file, found)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
