package testutil

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// layer is a set of folders, each with its subdirectories.
type layer struct {
	row     int
	folders []string
	avoids  []string // the folders of lower rows that it must not import either
}

// layers is the table of docs/internals/ARCHITECTURE.md. Outside its tests, a layer imports only itself and lower rows.
var layers = []layer{
	{row: 10, folders: []string{"bench", "e2e", "vmtest", "cluster/sim"}},
	{row: 9, folders: []string{"cmd"}},
	// Package cluster only connects the parts of a node. What acts on a resource or its logs belongs to the worker.
	{row: 8, folders: []string{"cluster"}, avoids: []string{"cluster/daemon/fetch", "cluster/daemon/resync", "cluster/model/history", "logfile"}},
	{row: 7, folders: []string{"cluster/admin"}, avoids: []string{"cluster/daemon", "cluster/plan"}},
	{row: 7, folders: []string{"cluster/controller"}, avoids: []string{"cluster/daemon", "cluster/plan"}},
	{row: 6, folders: []string{"cluster/command"}, avoids: []string{"cluster/plan"}},
	{row: 6, folders: []string{"cluster/daemon"}},
	{row: 5, folders: []string{"cluster/command/rules", "cluster/command/change"}, avoids: []string{"device", "transport"}},
	{row: 5, folders: []string{"cluster/plan"}, avoids: []string{"device", "transport"}},
	{row: 4, folders: []string{"cluster/status"}},
	{row: 3, folders: []string{"cluster/model"}},
	{row: 3, folders: []string{"device"}},
	{row: 2, folders: []string{"logfile"}},
	{row: 2, folders: []string{"symlinktree"}},
	{row: 2, folders: []string{"transport"}},
	{row: 1, folders: []string{"internal"}},
}

// isIn reports whether a package lies in one of the folders.
func isIn(pkg string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") })
}

// layerOf returns the layer with the nearest folder around a package; nil if there is none. A new folder of cluster does
// not belong to package cluster.
func layerOf(pkg string) *layer {
	for dir := pkg; dir != "." && (dir != "cluster" || pkg == dir); dir = path.Dir(dir) {
		for i, l := range layers {
			if slices.Contains(l.folders, dir) {
				return &layers[i]
			}
		}
	}
	return nil
}

// importFault returns why one package must not import another; "" if it may.
func importFault(from, to string) string {
	importer, imported := layerOf(from), layerOf(to)
	switch {
	case importer == nil || imported == nil:
		return "one of them belongs to no layer"
	case importer != imported && imported.row >= importer.row:
		return "it is not in a lower row"
	case isIn(to, importer.avoids...):
		return "the layer must not use it"
	case isIn(from, "cmd/marsadm") && (to == "cluster" || isIn(to, "cluster/admin", "cluster/daemon", "cluster/plan")):
		return "marsadm calls package ops, and meets marsd only in the tree"
	}
	return ""
}

var ownImport = regexp.MustCompile(`^(?:import |\t)(?:[\w.]+ )?"mars/([\w/]+)"\s`)

// structureFaults returns the places in which a source tree breaks the rules of docs/internals/ARCHITECTURE.md.
func structureFaults(t *testing.T, root fs.FS) (faults []string) {
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || name == "dist"):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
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
		"logfile/named.go": {Data: []byte("import (\n\tx \"mars/transport\"\n\t\"mars/internal/sys/vfs\"\n)\n")},
	}
	for from, to := range map[string]string{
		// a higher row
		"internal/sys/vfs":      "logfile",
		"cluster/model/pool":    "cluster/status",
		"cluster/status":        "cluster/plan",
		"cluster/command/rules": "cluster/command/control",
		"cluster/daemon/worker": "cluster",
		"cluster/daemon/peers":  "cluster/controller",
		// the same row
		"cluster/model/job":   "device",
		"cluster/plan":        "cluster/command/rules",
		"cluster/daemon/pitr": "cluster/command/ops",
		"cluster/admin":       "cluster/controller",
		// a lower row that is avoided
		"cluster":                "cluster/daemon/resync",
		"cluster/command/ops":    "cluster/plan",
		"cluster/command/change": "transport",
		"cluster/controller":     "cluster/daemon/peers",
		"cmd/marsadm/cli":        "cluster/daemon/archiver",
		// no layer
		"cluster/new": "cluster/model/pool",
		"cmd/marsd":   "new",
	} {
		root[from+"/wrong.go"] = &fstest.MapFile{Data: []byte("import \"mars/" + to + "\"\n")}
	}
	if got := structureFaults(t, root); len(got) != len(root) {
		t.Errorf("%q, want %d faults", got, len(root))
	}
}
