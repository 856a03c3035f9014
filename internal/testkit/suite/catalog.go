package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// test is a top-level test, fuzz target or example. dir is relative to the root of the module.
type test struct{ dir, file, name string }

func (t test) String() string { return t.dir + ":" + t.name }

// catalog lists all tests of the module, whatever their build constraints are.
type catalog []test

// outputDirs are the directories at the root that hold no sources.
var outputDirs = []string{".git", ".cache", "bin", "dist"}

// sourceFiles returns the paths of all files of the repository, relative to root.
func sourceFiles(root string) (files []string, err error) {
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains(outputDirs, name) && d.IsDir():
			return fs.SkipDir
		case d.Type().IsRegular():
			files = append(files, name)
		}
		return nil
	})
	return files, err
}

// testName matches the functions that go test runs.
var testName = regexp.MustCompile(`^(Test|Fuzz|Example)([^a-z]|$)`)

// readCatalog finds the tests in the files below root.
func readCatalog(root string, files []string) (catalog, error) {
	var c catalog
	for _, name := range files {
		if !strings.HasSuffix(name, "_test.go") || strings.Contains("/"+name, "/testdata/") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range f.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name != "TestMain" && testName.MatchString(fn.Name.Name) {
				c = append(c, test{path.Dir(name), path.Base(name), fn.Name.Name})
			}
		}
	}
	return c, nil
}

// find returns the top-level test of a test or subtest.
func (c catalog) find(dir, name string) (test, bool) {
	top, _, _ := strings.Cut(name, "/")
	i := slices.IndexFunc(c, func(t test) bool { return t.dir == dir && t.name == top })
	if i < 0 {
		return test{}, false
	}
	return c[i], true
}
