package symlinktree

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

func TestValidName(t *testing.T) {
	for _, s := range []string{"a", "hostA", "_x", "a-b", "9", "global", strings.Repeat("x", 63)} {
		if err := ValidName(s); err != nil {
			t.Errorf("%q: %v", s, err)
		}
	}
	for _, s := range []string{"", "-a", "a.b", "a/b", "..", "a b", "ä", "a\n", "none", "(none)", "all", "any", "localhost", "local", strings.Repeat("x", 64)} {
		if ValidName(s) == nil {
			t.Errorf("%q was accepted", s)
		}
	}
}

func TestValidPath(t *testing.T) {
	r := Resource("r-1")
	for _, p := range []string{
		schema.UUID.Path, schema.Address.Of("h").Path, schema.Time.Of("h").Path, "defaults/k", schema.HostDefaultsDir.Of("h").Path + "/sync-limit", "todo-global/x",
		"userspace/x", schema.LocalDir.Of("h").Path + "/trigger", "cache-h" + "/invalid", schema.ProbeDir.Of("h").Path + "/got-p", schema.Size.Of(r).Path, schema.Disk.Of(r, "a-b").Path,
		schema.Version.Of(r, 1, "h").Path, schema.Log.Of(r, 1, "h").Path, schema.TodoDir.Of(r, "h").Path + "/attach", schema.StatusDir.Of(r, "h").Path + "/is-primary", schema.MemberLocalDir.Of(r, "h").Path + "/connection-x",
		schema.LastPrimary.Of(r).Path, schema.UnitStatus.Of(r, "start", "h").Path, schema.ResourceDefault.Of(r, "x").Path, schema.MemberDefault.Of(r, "h", "x").Path, r.Dir() + "/anything else",
		"backups-12/x",
	} {
		if err := ValidPath(p); err != nil {
			t.Errorf("%q: %v", p, err)
		}
	}
	for _, p := range []string{
		"", "/", "/uuid", "uuid/", "a//b", "..", ".", "../x", "ips/../x", "ips/..", "ips/.", "ips/.tmp.1.x", ".deleted-x", "ips/\nx", "ips/\x00", "ips/a\x7f",
		"other/x", "ips/sub/x", "resource-r/other/x", "resource-r/actual-h/sub/x", "resource-r/ips/x", "resource-/size", "resource-../size",
		"resource-none/size", "actual-/x", "actual-h.x/y", "resource-r/resource-q/size", "resource-r/cache-h/x", "cache-h/sub/x",
		"ips", "resource-r", "resource-r/actual-h", "defaults", "userspace", "todo-global", "local-h", "resource-r/userspace", // directories
		"lost+found/x", "a/b/c/d/e", strings.Repeat("x", MaxPath+1), strings.Repeat("x", 201), "ips/\xff",
	} {
		if ValidPath(p) == nil {
			t.Errorf("%q was accepted", p)
		}
	}
}

// Replicated distinguishes links for all nodes from links of one machine.
func TestReplicated(t *testing.T) {
	for p, want := range map[string]bool{
		"uuid": true, "ips/ip-a": true, "actual-a/time": true, "actual-a/read-stamp": false, "resource-r/size": true,
		"resource-r/actual-a/x": true, "resource-r/local-a/x": false, "local-a/trigger": false, "cache-a/invalid": false, "probe-a/x": false,
		"backups-1/x": false, "ips/.tmp.1.x": false, ".x": false, "lost+found": false, "ignore-me": false, "ips/ignored": false,
		"resource-r": false, "defaults": false, "resource-r/log-000000001-a": true, "other/x": false, "resource-r/userspace/x": true, "": false,
	} {
		if got := Replicated(p); got != want {
			t.Errorf("Replicated(%q) = %v, want %v", p, got, want)
		}
	}
}

// The host "b" must not own the links of the host "a-b".
func TestExactHostFields(t *testing.T) {
	for _, tc := range []struct {
		name, prefix, host string
		ok                 bool
	}{
		{"data-b", "data", "b", true},
		{"data-a-b", "data", "a-b", true},
		{"data-", "data", "", false},
		{"data", "data", "", false},
		{"xdata-b", "data", "", false},
		{"skip-check-a-b", "skip-check", "a-b", true},
		{"data--b", "data", "", false},
		{"data-none", "data", "", false},
	} {
		if host, ok := value.HostOf(tc.name, tc.prefix); host != tc.host || ok != tc.ok {
			t.Errorf("value.HostOf(%q, %q) = %q, %v", tc.name, tc.prefix, host, ok)
		}
	}
	for _, tc := range []struct {
		name, prefix string
		n            int
		host         string
		ok           bool
	}{
		{"log-000000007-a-b", "log", 7, "a-b", true},
		{"version-000000000-b", "version", 0, "b", true},
		{"log-7-b", "log", 0, "", false},
		{"log-000000007", "log", 0, "", false},
		{"log-000000007-", "log", 0, "", false},
		{"log-0000000x7-b", "log", 0, "", false},
	} {
		if n, host, ok := value.NumberedOf(tc.name, tc.prefix); n != tc.n || host != tc.host || ok != tc.ok {
			t.Errorf("value.NumberedOf(%q, %q) = %d, %q, %v", tc.name, tc.prefix, n, host, ok)
		}
	}
}

func TestHelpersReadExactFields(t *testing.T) {
	tr := open(t, t.TempDir(), Options{})
	r, q := Resource("r"), Resource("q")
	set(t, tr, schema.Address.Of("b").Path, "10.0.0.2", schema.Address.Of("a-b").Path, "10.0.0.1", "ips/ip-bad.name", "x", "ips/other", "y",
		schema.Disk.Of(r, "a-b").Path, "/dev/x", schema.Disk.Of(r, "c").Path, "/dev/x", schema.Device.Of(r, "a-b").Path, "r", schema.Device.Of(r, "g-b").Path, "r", schema.Size.Of(q).Path, "1")
	if err := tr.Delete(schema.Disk.Of(r, "c").Path); err != nil {
		t.Fatal(err)
	}
	if got := Hosts(tr); !slices.Equal(got, []string{"a-b", "b"}) {
		t.Errorf("hosts %v, want a-b and b", got)
	}
	if got := Members(tr, r); !slices.Equal(got, []string{"a-b"}) {
		t.Errorf("members %v, want a-b", got)
	}
	if got := Guests(tr.Snapshot(), r); !slices.Equal(got, []string{"g-b"}) {
		t.Errorf("guests %v, want g-b", got)
	}
	if got := Resources(tr); !slices.Equal(got, []Resource{"q", "r"}) {
		t.Errorf("resources %v, want q and r", got)
	}
}

func FuzzValidPath(f *testing.F) {
	for _, s := range []string{"uuid", "resource-r/actual-h/x", "../x", "ips/../../x", "a//b", "resource-r/./x", "ips/.tmp", "\xff"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, p string) {
		err := ValidPath(p)
		if err != nil {
			if Replicated(p) && checkPathText(p) == nil {
				t.Fatalf("%q is replicated but not valid: %v", p, err)
			}
			return
		}
		const root = "/mars/root"
		abs := filepath.Join(root, p)
		if abs != root+"/"+p || !strings.HasPrefix(abs, root+"/") {
			t.Fatalf("%q becomes the path %q", p, abs)
		}
		dir, name := splitPath(p)
		if strings.ContainsAny(p, "\x00\n") || name[0] == '.' || dirClass(dir) == classUnknown || strings.Count(p, "/") >= MaxDepth {
			t.Fatalf("%q was accepted", p)
		}
		if len(p) > MaxPath || len(tempPrefix)+40+len(name) > 255 {
			t.Fatalf("%q is too long", p)
		}
	})
}

func TestCutValue(t *testing.T) {
	for _, v := range []string{"", "short", strings.Repeat("x", MaxNewValue)} {
		if got := CutValue(v); got != v {
			t.Errorf("a value of %d bytes was cut to %d", len(v), len(got))
		}
	}
	for i := range 4 { // at each offset within a character
		v := strings.Repeat("x", i) + strings.Repeat("\U0001f600", MaxNewValue)
		got := CutValue(v)
		if err := ValidNewValue(got); err != nil || len(got) < MaxNewValue-3 || !strings.HasPrefix(v, strings.TrimSuffix(got, "...")) {
			t.Errorf("%d bytes: %v", len(got), err)
		}
	}
}
