package symlinktree

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
)

func osSymlink(value, name string, s Stamp) error { return vfs.OS.Symlink(value, name, s.Time()) }

// listed is one line of a .list file.
type listed struct {
	kind  string
	path  string
	value string
	stamp Stamp
}

func readList(t *testing.T, name string) []listed {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var out []listed
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		left, text, ok := strings.Cut(line, " ->")
		f := strings.Fields(left)
		if !ok || (len(f) == 1 && strings.HasSuffix(name, ".list")) {
			t.Fatalf("%s: bad line %q", name, line)
		}
		l := listed{kind: "l", path: f[len(f)-1], value: strings.TrimPrefix(text, " "), stamp: untimed}
		if len(f) == 5 {
			l.kind = f[0]
			sec, frac, _ := strings.Cut(f[3], ".")
			if l.stamp, err = value.ParseStamp(sec + "." + frac[:9]); err != nil {
				t.Fatal(err)
			}
			if size, _ := strconv.Atoi(f[2]); l.kind == "l" && size != len(l.value) {
				t.Fatalf("%s: %q: %d bytes listed", name, line, size)
			}
		}
		l.path = strings.TrimPrefix(strings.TrimPrefix(l.path, "."), "/")
		out = append(out, l)
	}
	return out
}

// untimed is the timestamp of links that were listed without theirs. It is older than their heartbeats.
const untimed = Stamp(1_795_000_000_000_000_000)

// All links that the kernel module of the original has left can be parsed, and the digests of their version links are
// correct. A tree with these links is opened without a warning or a change.
func TestKernelTrees(t *testing.T) {
	files, _ := filepath.Glob("testdata/kernel/*.li*")
	if len(files) != 8 {
		t.Fatalf("%d lists, want 8", len(files))
	}
	chains := 0
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			list := readList(t, name)
			root := t.TempDir()
			os.Chmod(root, 0o700)
			links := make(map[string]string)
			for _, l := range list {
				full := filepath.Join(root, l.path)
				os.MkdirAll(filepath.Dir(full), 0o700)
				switch l.kind {
				case "d":
					os.MkdirAll(full, 0o700)
				case "f":
					if err := os.WriteFile(full, nil, 0o600); err != nil {
						t.Fatal(err)
					}
				case "l":
					if err := osSymlink(l.value, full, l.stamp); err != nil {
						t.Fatal(err)
					}
					links[l.path] = l.value
					if err := CheckValue(l.path, l.value); err != nil {
						t.Error(err)
					}
				}
			}
			chains += checkChain(t, links)
			before := disk(t, root)
			var log strings.Builder
			newest := Stamp(0)
			for _, l := range list {
				if l.kind == "l" {
					newest = max(newest, l.stamp)
				}
			}
			real := &fakeReal{at: newest - Stamp(time.Hour)}
			tr := open(t, root, Options{Node: "nodea", Clock: NewClock(real.now), Log: textLog(&log)})
			for _, l := range list {
				e, ok := tr.Entry(l.path)
				if want := l.kind == "l"; ok != want || (ok && (e.Value != l.value || e.Stamp != l.stamp)) {
					t.Errorf("%s: read as %+v, %v; want %q at %v", l.path, e, ok, l.value, l.stamp)
				}
			}
			if changed, err := tr.Rescan(); err != nil || len(changed) > 0 {
				t.Errorf("rescan: %v, %v", changed, err)
			}
			if d := diff(before, disk(t, root)); d != "" {
				t.Errorf("opening has changed the tree:\n%s", d)
			}
			if log.Len() > 0 {
				t.Errorf("unexpected warnings:\n%s", log.String())
			}
			if tr.Clock().Now() <= newest {
				t.Error("the clock is not ahead of the timestamps in the tree")
			}
			// Another node merges all links, with the same timestamps.
			other := open(t, t.TempDir(), Options{Node: "nodeb", Clock: NewClock(real.now)})
			if _, err := other.Merge("nodea", all(tr)); err != nil {
				t.Error(err)
			}
			if other.RootDigest() != tr.RootDigest() {
				t.Error("digests differ after a merge")
			}
		})
	}
	if chains == 0 {
		t.Error("no version chain was checked")
	}
}

// checkChain recomputes every version link that has a predecessor of the same host, or that starts a history. It
// returns their number.
func checkChain(t *testing.T, links map[string]string) (n int) {
	for path, text := range links {
		dir, name := splitPath(path)
		num, host, ok := value.NumberedOf(name, "version")
		if !ok {
			continue
		}
		v, err := value.ParseVersion(text)
		if err != nil {
			t.Error(err)
			continue
		}
		if v.Digest == ZeroDigest {
			continue
		}
		prev := links[dir+"/"+strings.TrimPrefix(schema.Version.Of(Resource("x"), num-1, host).Path, Resource("x").Dir()+"/")]
		if want := NewVersion(v.Seq, v.Origin, v.Pos, prev); v != want {
			t.Errorf("%s: the original has computed %s, this package %s", path, v, want)
		}
		n++
	}
	return n
}
