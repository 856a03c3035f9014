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

// layer is a set of folders below cluster, each with its subdirectories.
type layer struct {
	name    string
	folders []string
	avoids  []string // the lower layers that it must not import
}

// layers is the list of docs/internals/ARCHITECTURE.md, from the top. No layer imports a higher one, so the folders of
// cluster/internal have no cycle. Package cluster itself belongs to the first layer.
var layers = []layer{
	{name: "node", folders: []string{"internal/sim"}},
	{name: "cli", folders: []string{"internal/cli", "cli", "admin"}, avoids: []string{"daemon", "planning"}},
	{name: "controller", folders: []string{"internal/controller"}, avoids: []string{"daemon"}},
	{name: "daemon", folders: []string{"internal/daemon", "export", "fetch", "fullsync", "local"}, avoids: []string{"command"}},
	{name: "command", folders: []string{"internal/command"}, avoids: []string{"planning"}},
	// The part of command that changes nothing, and that the daemon may use.
	{name: "rules", folders: []string{"internal/command/rules", "internal/command/change"}, avoids: []string{"planning"}},
	{name: "planning", folders: []string{"internal/planning", "plan"}},
	{name: "finding", folders: []string{"internal/finding", "status", "trend"}},
	{name: "storage", folders: []string{"internal/storage"}},
	{name: "model", folders: []string{"internal/model", "history", "space"}},
}

// layerOf returns the index of the layer with the nearest folder around a package of cluster; -1 if there is none.
func layerOf(pkg string) int {
	if pkg == "cluster" {
		return 0
	}
	for dir := strings.TrimPrefix(pkg, "cluster/"); dir != "."; dir = path.Dir(dir) {
		for i, l := range layers {
			if slices.Contains(l.folders, dir) {
				return i
			}
		}
	}
	return -1
}

// layerFault returns why one package of cluster must not import another; "" if it may.
func layerFault(from, to string) string {
	importer := layerOf(from)
	imported := layerOf(to)
	if importer < 0 || imported < 0 {
		return "one of them belongs to no layer"
	}
	if imported < importer || slices.Contains(layers[importer].avoids, layers[imported].name) {
		return fmt.Sprintf("the layer %s must not import the layer %s", layers[importer].name, layers[imported].name)
	}
	return ""
}

// importFault returns why one package must not import another; "" if it may.
func importFault(from, to string) string {
	top, _, _ := strings.Cut(from, "/")
	other, _, _ := strings.Cut(to, "/")
	switch {
	case from == "cluster" && slices.ContainsFunc(notForNode, func(prefix string) bool { return strings.HasPrefix(to, prefix) }):
		return "that is the job of the worker or of one of its parts"
	case top != other && floors[other] >= floors[top]:
		return "it is not on a lower floor"
	case top == "cluster" && other == top:
		return layerFault(from, to)
	}
	return ""
}

// notForNode has the packages that package cluster must not import, although they are below it. It only connects the
// parts of a node. Code that acts on a resource or its logs belongs to the worker and its parts.
var notForNode = []string{"cluster/plan/", "cluster/daemon/replica", "cluster/model/history",
	"cluster/daemon/fetch", "cluster/daemon/resync", "logfile"}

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
		"internal/up.go":       {Data: []byte("import \"mars/logfile\"\n")},
		"logfile/sideways.go":  {Data: []byte("import (\n\tx \"mars/transport\"\n\t\"mars/internal/sys/vfs\"\n)\n")},
		"cluster/status/up.go": {Data: []byte("import \"mars/cluster/plan\"\n")},

		"cluster/round.go":                       {Data: []byte("import \"mars/cluster/daemon/replica\"\n")},
		"cluster/internal/daemon/worker/node.go": {Data: []byte("import \"mars/cluster\"\n")},
	}
	for from, to := range map[string]string{
		// a higher layer
		"model/pool":              "storage/poolstore",
		"storage/verify":          "finding",
		"finding":                 "planning",
		"planning/roleplan":       "command/rules",
		"command/rules/poolrules": "command/control",
		"command/ops/pitrops":     "daemon/pitr",
		"daemon/peers":            "cli/macro",
		"daemon/fencing":          "controller/runner",
		// a lower layer that is avoided
		"command/ops/poolops": "planning/roleplan",
		"daemon/pitr":         "command/ops/pitrops",
		"cli/adm":             "daemon/archiver",
		"controller/agent":    "daemon/peers",
		// no layer
		"new":       "model/pool",
		"cli/macro": "new",
	} {
		root["cluster/internal/"+from+"/wrong.go"] = &fstest.MapFile{Data: []byte("import \"mars/cluster/internal/" + to + "\"\n")}
	}
	if got := structureFaults(t, root); len(got) != len(root) {
		t.Errorf("%q, want %d faults", got, len(root))
	}
}
