package main

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file decides which files of the repository can affect a part.

// packageReference matches the import path of a package of this module. A test that builds a program names its package in
// the same way, so imports and built programs need no separate rules.
var packageReference = regexp.MustCompile(module + `([\w/]+)`)

// dataReference matches the path with which a test reads the test data of another package.
var dataReference = regexp.MustCompile(`(\w+)(?:/|", ")testdata\b`)

// commandFiles decide the command line of each part.
var commandFiles = []string{ownDir + "/execute.go", ownDir + "/part.go"}

// references has the Go files of the repository by their directories.
type references map[string][]goFile

// goFile is a Go file with its references.
type goFile struct {
	isTest   bool
	packages []string // their directories
	data     []string // the last elements of the directories whose test data it reads
}

// readReferences reads the Go files among the files below root, whatever their build constraints are.
func readReferences(root string, files []string) (references, error) {
	r := references{}
	for _, name := range files {
		if path.Ext(name) != ".go" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return nil, err
		}
		dir, _, inTestData := strings.Cut(path.Dir(name), "/testdata") // the tests build the programs in their test data
		f := goFile{isTest: inTestData || strings.HasSuffix(name, "_test.go")}
		f.packages = captures(packageReference, text)
		if bytes.Contains(text, []byte("testdata")) { // the pattern alone takes seconds for all files
			f.data = captures(dataReference, text)
		}
		r[dir] = append(r[dir], f)
	}
	return r, nil
}

// captures returns the first group of each match.
func captures(pattern *regexp.Regexp, text []byte) (list []string) {
	for _, match := range pattern.FindAllSubmatch(text, -1) {
		list = append(list, string(match[1]))
	}
	return list
}

// dependencies has what can affect a part.
type dependencies struct {
	reads    []string
	tested   map[string]bool // the directories whose tests it builds
	packages map[string]bool // the directories of all packages that it builds
	data     map[string]bool // see goFile
}

// dependenciesOf follows the references from the tests of a part.
func (r references) dependenciesOf(p *part, c catalog) dependencies {
	d := dependencies{reads: p.reads, tested: map[string]bool{}, packages: map[string]bool{}, data: map[string]bool{}}
	for _, t := range c {
		if p.selects(t) || d.isRead(path.Join(t.dir, t.file)) {
			d.tested[t.dir] = true
		}
	}
	for dir := range d.tested {
		d.follow(r, dir)
	}
	if p.exact {
		d.follow(r, "internal/testkit/mutants") // see mutants.WriteExact
	}
	return d
}

// follow adds a package, and all that it refers to.
func (d dependencies) follow(r references, dir string) {
	if d.packages[dir] {
		return
	}
	d.packages[dir] = true
	for _, f := range r[dir] {
		if f.isTest && !d.tested[dir] {
			continue
		}
		for _, name := range f.data {
			d.data[name] = true
		}
		for _, other := range f.packages {
			d.follow(r, other)
		}
	}
}

func (d dependencies) isRead(file string) bool {
	return slices.ContainsFunc(d.reads, func(prefix string) bool { return strings.HasPrefix(file, prefix) })
}

// include reports whether a file can affect the part. The file need not exist any more.
func (d dependencies) include(file string) bool {
	owner, _, isData := strings.Cut(file, "/testdata/")
	switch {
	case d.isRead(file), slices.Contains(commandFiles, file):
		return true
	case isData:
		return d.tested[owner] || d.data[path.Base(owner)]
	case strings.HasSuffix(file, "_test.go"), path.Ext(file) == ".md":
		return d.tested[path.Dir(file)]
	case path.Ext(file) == ".go":
		return d.packages[path.Dir(file)]
	}
	return true // go.mod, packaging, embedded files
}
