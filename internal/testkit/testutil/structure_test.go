package testutil

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// floors orders the top-level directories. Outside its tests, a directory imports only from lower floors.
var floors = map[string]int{"internal": 0, "logfile": 1, "symlinktree": 1, "transport": 1, "device": 2, "cluster": 3,
	"cmd": 4, "bench": 5, "e2e": 5, "vmtest": 5}

const maxSubdirectories = 20

var ownImport = regexp.MustCompile(`^(?:import |\t)(?:[\w.]+ )?"mars/([\w/]+)"\s`)

// kind is a set of packages below cluster. It can import itself, and the kinds in imports.
type kind struct {
	name     string
	packages string // patterns of path.Match for the path below cluster/internal, or else for the whole path
	imports  string
}

// kinds is the table of docs/internals/ARCHITECTURE.md. A package without a row is shared, which allows the least.
var kinds = []kind{
	{"status", "*/*status state/machine cluster/trend", "shared"},
	{"plan", "*/*plan", "shared status"},
	{"rules", "*/*rules admin/change admin/effect", "shared status"},
	{"ops", "*/*ops admin/control admin/operation", "shared status rules"},
	{"caller", "cli/* cluster/admin cluster/cli pool/agent setup", "shared status rules ops"},
	{"daemon", `cluster/export cluster/fetch cluster/fullsync cluster/local state/inherited merge state/owned peers
		admission/gate admission/proof admission/secrets archive/archiver auto/arbiter auto/autorole auto/beacon auto/guard
		desired/wisher past past/snapshots remote/forward remote/opener
		replica replica/jobrunner replica/keptstate rescue role/clients verify/verifier volumes/devices volumes/resizer`,
		"shared status plan rules"},
	{"node", "cluster", "shared status plan rules ops daemon"},
}

func kindOf(pkg string) kind {
	for _, k := range kinds {
		for pattern := range strings.FieldsSeq(k.packages) {
			if ok, _ := path.Match(pattern, strings.TrimPrefix(pkg, "cluster/internal/")); ok {
				return k
			}
		}
	}
	return kind{name: "shared"}
}

// importFault returns why one package must not import another; "" if it may.
func importFault(from, to string) string {
	top, _, _ := strings.Cut(from, "/")
	other, _, _ := strings.Cut(to, "/")
	switch a, b := kindOf(from), kindOf(to); {
	case top != other && floors[other] >= floors[top]:
		return "it is not on a lower floor"
	case top == "cluster" && other == top && a.name != b.name && !slices.Contains(strings.Fields(a.imports), b.name):
		return fmt.Sprintf("the kind %s must not import the kind %s", a.name, b.name)
	}
	return ""
}

// structureFaults returns the places in which a source tree breaks the rules of docs/internals/ARCHITECTURE.md.
func structureFaults(t *testing.T, root fs.FS) (faults []string) {
	counts := map[string]int{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || name == "dist"):
			return fs.SkipDir
		case d.IsDir():
			counts[path.Dir(name)]++
			if counts[path.Dir(name)] == maxSubdirectories+1 {
				faults = append(faults, fmt.Sprintf("more than %d directories in %s", maxSubdirectories, path.Dir(name)))
			}
		}
		if path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(string(text)) {
			if m := ownImport.FindStringSubmatch(line); m != nil {
				if why := importFault(path.Dir(name), m[1]); why != "" {
					faults = append(faults, name+" imports "+m[1]+": "+why)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return faults
}

func TestStructure(t *testing.T) {
	for _, fault := range structureFaults(t, os.DirFS("../../..")) {
		t.Error(fault)
	}
}

// Negative control: TestStructure finds each kind of fault.
func TestStructureFinds(t *testing.T) {
	root := fstest.MapFS{
		"internal/up.go":      {Data: []byte("import \"mars/logfile\"\n")},
		"logfile/sideways.go": {Data: []byte("import (\n\tx \"mars/transport\"\n\t\"mars/internal/sys/vfs\"\n)\n")},
	}
	for from, to := range map[string]string{
		"state/loss": "pool/poolstatus", "pool/new": "admin/rules", "pool/poolstatus": "pool/poolrules", "role/roleplan": "role/clients",
		"pool/poolrules": "admin/control", "pool/poolops": "role/roleplan", "past/pastops": "past", "past": "past/pastops",
		"cli/adm": "archive/archiver",
	} {
		root["cluster/internal/"+from+"/wrong.go"] = &fstest.MapFile{Data: []byte("import \"mars/cluster/internal/" + to + "\"\n")}
	}
	want := len(root) + 1
	for i := range maxSubdirectories + 1 {
		root[fmt.Sprintf("cmd/%d/main.go", i)] = &fstest.MapFile{}
	}
	if got := structureFaults(t, root); len(got) != want {
		t.Errorf("%q, want %d faults", got, want)
	}
}
