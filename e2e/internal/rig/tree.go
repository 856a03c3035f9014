//go:build e2e

package rig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/vfs"
)

// SpoilLink sets a link by hand, as an operator by mistake would.
func (n *Node) SpoilLink(path, value string) {
	n.T.Helper()
	Tool(n.T, "ln", "-sfn", value, n.Root()+"/"+path)
}

// Hand runs a shell command in /mars of n, as an administrator would.
func (n *Node) Hand(format string, args ...any) {
	n.T.Helper()
	cmd := exec.Command("sh", "-c", fmt.Sprintf(format, args...))
	cmd.Dir = n.Root()
	if out, err := cmd.CombinedOutput(); err != nil {
		n.T.Fatalf("%s on %s: %v\n%s", cmd.Args[2], n.Name, err, out)
	}
}

// RawLink returns the text of a link, which may be a tombstone, and its stamp.
func (n *Node) RawLink(path string) (string, time.Time) {
	full := filepath.Join(n.Root(), path)
	v, _ := os.Readlink(full)
	st, err := os.Lstat(full)
	if err != nil {
		return v, time.Time{}
	}
	return v, st.ModTime()
}

// DesiredLinks returns all links that n has, except status links: the settings and switches.
func DesiredLinks(n *Node) map[string]string {
	n.T.Helper()
	links, _ := readTree(n.Root())
	out := map[string]string{}
	statusPrefixes := []string{
		"actual-", "version-", "replay-", "syncstatus-", "syncsource-", "syncpos-", "verifystatus-", "lineage-",
	}
	for path, s := range links {
		inPath := func(prefix string) bool { return strings.Contains(path, "/"+prefix) }
		if strings.HasPrefix(path, "actual-") || slices.ContainsFunc(statusPrefixes, inPath) {
			continue
		}
		out[path] = s.Value
	}
	return out
}

// ChangedLinks returns the differences between two states.
func ChangedLinks(before, after map[string]string) []string {
	var list []string
	for r, v := range before {
		if after[r] != v {
			list = append(list, fmt.Sprintf("%s: %q, then %q", r, v, after[r]))
		}
	}
	for r, v := range after {
		if _, ok := before[r]; !ok {
			list = append(list, fmt.Sprintf("%s: nothing, then %q", r, v))
		}
	}
	return list
}

// LivePaths returns the logfiles and all links below a directory of n's tree, without tombstones.
func LivePaths(n *Node, dir string) []string {
	var list []string
	_ = filepath.WalkDir(filepath.Join(n.Root(), dir), func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil // removed meanwhile
		}
		if v, err := os.Readlink(path); err == nil && v == ".deleted" {
			return nil
		}
		rel, _ := filepath.Rel(n.Root(), path)
		list = append(list, rel)
		return nil
	})
	return list
}

// Sighting is the value and the Lamport stamp of a link at one moment.
type Sighting struct {
	Stamp int64
	Value string
}

// readTree returns all replicated links below root, and the names of temporary files. It reads a link again if it
// changes meanwhile.
func readTree(root string) (links map[string]Sighting, temps []string) {
	links = map[string]Sighting{}
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // removed meanwhile
		}
		name := e.Name()
		if e.IsDir() {
			if strings.HasPrefix(name, "local-") || strings.HasPrefix(name, "cache-") {
				return fs.SkipDir
			}
			return nil
		}
		rel, _ := filepath.Rel(root, path)
		if strings.HasPrefix(name, ".tmp.") {
			temps = append(temps, rel)
			return nil
		}
		if s, ok := ReadLink(path); ok {
			links[rel] = s
		}
		return nil
	})
	return links, temps
}

// ReadLink returns the value of a link together with its stamp.
func ReadLink(path string) (Sighting, bool) {
	for range 100 {
		before, err := os.Lstat(path)
		if err != nil || before.Mode()&fs.ModeSymlink == 0 {
			return Sighting{}, false
		}
		value, err := os.Readlink(path)
		if err != nil {
			continue
		}
		after, err := os.Lstat(path)
		if err == nil && os.SameFile(before, after) && before.ModTime().Equal(after.ModTime()) {
			return Sighting{before.ModTime().UnixNano(), value}, true
		}
	}
	return Sighting{}, false
}

// SetBack changes the value of a link and keeps its time stamp.
func (n *Node) SetBack(path, value string) {
	n.T.Helper()
	path = filepath.Join(n.Root(), path)
	stamp := time.Unix(1795417040, 101897151)
	if st, err := os.Lstat(path); err == nil {
		stamp = st.ModTime()
		if err := os.Remove(path); err != nil {
			n.T.Fatal(err)
		}
	}
	if err := vfs.OS.Symlink(value, path, stamp); err != nil {
		n.T.Fatal(err)
	}
}

// Ln runs the equivalent of ln -sfn VALUE PATH.
func (n *Node) Ln(value, path string) {
	n.T.Helper()
	path = filepath.Join(n.Root(), path)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		n.T.Fatal(err)
	}
	if err := os.Symlink(value, path); err != nil {
		n.T.Fatal(err)
	}
}
