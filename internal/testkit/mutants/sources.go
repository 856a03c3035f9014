package mutants

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"mars/internal/testkit/overlay"
)

// function is the source of a function or a method.
type function struct {
	file, pkg string
	head      string // from the keyword to the opening brace
	results   string // "" if it has none
	body      string // without the braces
	line      int    // of the opening brace
}

// sources finds the functions of this module by name. It reads only the packages that are asked for.
type sources struct {
	files     map[string][]string   // that are not read yet, by the last element of their directory
	functions map[string][]function // by the name that Edit.In uses
}

func newSources() (*sources, error) {
	s := &sources{files: map[string][]string{}, functions: map[string][]function{}}
	err := filepath.WalkDir(overlay.Root(), func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "testdata"): // in a worktree, .git is a file
			return fs.SkipDir
		case filepath.Ext(file) == ".go" && !strings.HasSuffix(file, "_test.go"):
			pkg := filepath.Base(filepath.Dir(file))
			s.files[pkg] = append(s.files[pkg], file)
		}
		return nil
	})
	return s, err
}

// find returns the function with a name such as "package.Type.Method".
func (s *sources) find(name string) (function, error) {
	pkg, _, _ := strings.Cut(name, ".")
	for _, file := range s.files[pkg] {
		if err := s.read(pkg, file); err != nil {
			return function{}, err
		}
	}
	delete(s.files, pkg)
	found := s.functions[name]
	if len(found) != 1 {
		return function{}, fmt.Errorf("%w: %d functions have the name %s", overlay.ErrNoMatch, len(found), name)
	}
	return found[0], nil
}

// read notes the functions of a file.
func (s *sources) read(pkg, file string) error {
	source, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	text := func(from, to token.Pos) string { return string(source[from-parsed.FileStart : to-parsed.FileStart]) }
	for _, decl := range parsed.Decls {
		decl, ok := decl.(*ast.FuncDecl)
		if !ok || decl.Body == nil {
			continue
		}
		begin := decl.Body.Lbrace + 1
		f := function{file: file, pkg: parsed.Name.Name, head: text(decl.Pos(), begin), body: text(begin, decl.Body.Rbrace)}
		f.line = positions.Position(decl.Body.Lbrace).Line
		if results := decl.Type.Results; results != nil {
			f.results = text(results.Pos(), results.End())
		}
		name := pkg + "." + receiverOf(decl) + decl.Name.Name
		s.functions[name] = append(s.functions[name], f)
	}
	return nil
}

// receiverOf returns "Type." for a method, and "" for a function.
func receiverOf(decl *ast.FuncDecl) string {
	if decl.Recv == nil {
		return ""
	}
	for node := range ast.Preorder(decl.Recv.List[0].Type) {
		if name, ok := node.(*ast.Ident); ok {
			return name.Name + "."
		}
	}
	return ""
}
