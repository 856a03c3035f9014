// Package released compares the exported Go API with that of released versions.
package released

import (
	"archive/zip"
	"flag"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"

	"mars/internal/testkit/testutil"
)

var fset = token.NewFileSet()

var writeAPI = flag.String("write-api", "", "write today's exported API to this file, for a new release")

// A program written against a released version compiles with today's packages.
func TestAPI(t *testing.T) {
	if *writeAPI != "" {
		write(t, *writeAPI)
		return
	}
	for _, file := range releases(t) {
		for _, change := range incompatible(read(t, file), currentAPI(t)) {
			t.Errorf("%s: %s\nPrograms written against that version no longer compile. Keep the old name as a deprecated alias, or the old type.", file, change)
		}
	}
}

// Negative control: TestAPI detects a renamed function.
func TestAPIDetectsRename(t *testing.T) {
	testutil.Long(t)
	today := map[string]*types.Package{"mars/logfile": currentAPI(t)["mars/logfile"]}
	if got := incompatible(today, renamedDump(t)); len(got) != 1 || !strings.Contains(got[0], "Dump") {
		t.Errorf("after renaming logfile.Dump: %q", got)
	}
}

// loaded keeps packages for all tests, because loading takes seconds.
var loaded struct {
	importable       []*packages.Package
	current, renamed map[string]*types.Package
}

// importablePackages returns the names and files of the packages that other programs can import.
func importablePackages(t *testing.T) []*packages.Package {
	t.Helper()
	if loaded.importable == nil {
		list, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedFiles}, "mars/...")
		if err != nil {
			t.Fatal(err)
		}
		loaded.importable = slices.DeleteFunc(list, func(p *packages.Package) bool {
			return p.Name == "main" || isInternal(p.PkgPath) || len(p.GoFiles) == 0
		})
	}
	if len(loaded.importable) == 0 {
		t.Fatal("no importable package found")
	}
	return loaded.importable
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }

// currentAPI returns the types of all importable packages.
func currentAPI(t *testing.T) map[string]*types.Package {
	t.Helper()
	if loaded.current == nil {
		var paths []string
		for _, p := range importablePackages(t) {
			paths = append(paths, p.PkgPath)
		}
		loaded.current = load(t, nil, paths...)
	}
	return loaded.current
}

// renamedDump returns the types of a mutant of logfile, in which Dump is named Print.
func renamedDump(t *testing.T) map[string]*types.Package {
	t.Helper()
	if loaded.renamed == nil {
		file, err := filepath.Abs("../../../logfile/dump.go")
		if err != nil {
			t.Fatal(err)
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		mutant := strings.Replace(string(source), "func Dump(", "func Print(", 1)
		loaded.renamed = load(t, map[string][]byte{file: []byte(mutant)}, "mars/logfile")
	}
	return loaded.renamed
}

// releases returns the files with the APIs of the released versions.
func releases(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("testdata/*.zip")
	if err != nil || len(files) == 0 {
		t.Fatal("no API of a released version", err)
	}
	return files
}

func incompatible(old, today map[string]*types.Package) (changes []string) {
	for path, p := range old {
		if today[path] == nil {
			changes = append(changes, "package "+path+" is missing")
			continue
		}
		m := findMoved(p, today)
		changes = append(changes, m.lost()...)
		for _, c := range apidiff.Changes(p, today[path]).Changes {
			if !c.Compatible && !m.same(c.Message) {
				changes = append(changes, path+": "+c.Message)
			}
		}
	}
	return changes
}

// load returns the types of packages by path. overlay replaces source files.
func load(t *testing.T, overlay map[string][]byte, patterns ...string) map[string]*types.Package {
	t.Helper()
	list, err := packages.Load(&packages.Config{Fset: fset, Mode: packages.NeedName | packages.NeedTypes, Overlay: overlay}, patterns...)
	if err != nil {
		t.Fatal(err)
	}
	api := map[string]*types.Package{}
	for _, p := range list {
		for _, e := range p.Errors {
			t.Fatalf("%s: %v", p.PkgPath, e)
		}
		api[p.PkgPath] = p.Types
	}
	return api
}

// write stores the export data of each importable package in a zip archive.
func write(t *testing.T, file string) {
	t.Helper()
	f, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z := zip.NewWriter(f)
	api := currentAPI(t)
	for _, path := range slices.Sorted(maps.Keys(api)) {
		w, err := z.Create(path + ".x")
		if err == nil {
			err = gcexportdata.Write(w, fset, api[path])
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, file string) map[string]*types.Package {
	t.Helper()
	z, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	api := map[string]*types.Package{}
	for _, entry := range z.File {
		path := strings.TrimSuffix(entry.Name, ".x")
		r, err := entry.Open()
		if err != nil {
			t.Fatal(err)
		}
		p, err := gcexportdata.Read(r, fset, map[string]*types.Package{}, path)
		r.Close()
		if err != nil {
			t.Fatalf("%s: %s: %v", file, path, err)
		}
		api[path] = p
	}
	return api
}
