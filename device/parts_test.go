package device

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layers lists the internal packages from the clients down to the disk. Each may import only those after it.
var layers = []string{"readrepair", "logging", "syncer", "replay", "writeback", "disk", "logio", "report"}

// parseProduct parses the files of a directory that are no tests.
func parseProduct(t *testing.T, dir string) map[string]*ast.File {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must(t, err)
	files := map[string]*ast.File{}
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			files[name], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			must(t, err)
		}
	}
	if len(files) == 0 {
		t.Fatalf("%s has no source files", dir)
	}
	return files
}

// The parts import only parts below them, and only export.go knows a front end. space.go names the public aliases of
// the request layer, which are in package nbd.
func TestImportsPointDown(t *testing.T) {
	for i, part := range append([]string{".."}, layers...) {
		for name, f := range parseProduct(t, filepath.Join("internal", part)) {
			for _, spec := range f.Imports {
				path := strings.Trim(spec.Path.Value, `"`)
				to := strings.TrimPrefix(path, "mars/device/internal/")
				if strings.HasPrefix(path, "mars/device") && name != "export.go" && name != "space.go" && to != "request" && !slices.Contains(layers[i:], to) {
					t.Errorf("%s imports %s, which is not below it", name, path)
				}
			}
		}
	}
}
