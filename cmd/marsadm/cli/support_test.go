package cli

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/format/redact"
	"mars/internal/storage/eventlog"
)

// bundleFiles runs support-bundle, and returns the files of the archive by their names.
func (r *rig) bundleFiles() (files map[string]string, warnings string) {
	r.t.Helper()
	path := filepath.Join(r.t.TempDir(), "bundle.tar.gz")
	res := r.run("support-bundle", path)
	if res.code != ExitDone {
		r.t.Fatalf("%+v", res)
	}
	file, err := os.Open(path)
	must(r.t, err)
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	must(r.t, err)
	files = map[string]string{}
	for archive := tar.NewReader(unpacked); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, res.err
		}
		must(r.t, err)
		content, err := io.ReadAll(archive)
		must(r.t, err)
		files[filepath.Base(header.Name)] = string(content)
	}
}

func TestSupportBundleWithoutDaemon(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("userspace/note -> HIDDEN\nlocal-hosta/redeem -> hostb 10.9.0.2 HIDDEN")
	must(t, eventlog.At(r.fs, r.root, "hosta").Submit(eventlog.Event{
		Kind: eventlog.Problem, Text: "It has failed: " + redact.QuoteOutput("HIDDEN"), Local: &eventlog.Local{Arguments: []string{"HIDDEN"}},
	}))
	must(t, eventlog.At(r.fs, r.root, "hosta").Submit(
		eventlog.Event{Kind: eventlog.Change, Arguments: []string{"userspace/note", "HIDDEN"}},
		eventlog.Event{Kind: eventlog.Command, Command: "set-link", Arguments: []string{"HIDDEN", "userspace/note"}},
	))
	before := r.state()
	files, _ := r.bundleFiles()
	for name, want := range map[string]string{
		"README.txt": "node hosta", "status.txt": "r0", "status.json": `"hostb"`, "nodes.txt": "hostb", "tree.txt": "actual-hostb",
		"events.jsonl": "It has failed", "cluster.yaml": "r0:", "versions.txt": "marsadm",
	} {
		if !strings.Contains(files[name], want) || strings.Contains(files[name], "HIDDEN") {
			t.Errorf("%s should have %s, and nothing hidden:\n%s", name, want, files[name])
		}
	}
	if changed := changes(before, r.state()); changed != "" {
		t.Errorf("the command has changed:\n%s", changed)
	}
}

func TestSupportBundleWithoutRoot(t *testing.T) {
	r := newRig(t, "hosta")
	must(t, os.Remove(r.root))
	files, warnings := r.bundleFiles()
	must(t, os.Mkdir(r.root, 0o700))
	if files["versions.txt"] == "" || !strings.Contains(files["README.txt"], "MISSING") || !strings.Contains(warnings, "lacks tree.txt") {
		t.Errorf("%s\n%s", warnings, files["README.txt"])
	}
}
