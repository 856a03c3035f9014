package linux

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func tableOf(t *testing.T, text string) MountTable {
	t.Helper()
	process := t.TempDir()
	if err := os.WriteFile(filepath.Join(process, "mountinfo"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	table, err := ReadMounts(process)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestReadDecodesPaths(t *testing.T) {
	got := tableOf(t, `36 35 43:1 /a\011b /srv/with\040blank\134 ro,noatime shared:1 - ext4 /dev/x\040y rw,errors=continue`+"\n")
	want := Mount{
		ID: 36, Device: unix.Mkdev(43, 1), Root: "/a\tb", Point: `/srv/with blank\`, Type: "ext4", Source: "/dev/x y",
		Options: "ro,noatime", SuperOptions: "rw,errors=continue",
	}
	if !slices.Equal(got, MountTable{want}) || !want.ReadOnly() {
		t.Errorf("%+v, want the read-only %+v", got, want)
	}
}

// An odd line hides no other mount, and counts itself if Linux can have written it.
func TestOddLines(t *testing.T) {
	for name, c := range map[string]struct {
		line   string
		counts bool
	}{
		"empty":               {"", false},
		"rubbish":             {"rubbish", false},
		"no separator":        {"1 1 8:1 / /odd rw a b c d e", false},
		"no device number":    {"1 1 x / /odd rw - ext4 /dev/a rw", false},
		"no source":           {"1 1 0:9 / /odd rw - tmpfs  rw", true},
		"backslash in source": {`1 1 0:9 / /odd rw - cifs \\host\777\ rw`, true},
		"blank in options":    {"1 1 0:9 / /odd rw - 9p drvfs rw,path=Program Files", true},
		"very long options":   {"1 1 0:9 / /odd rw - overlay none rw,lowerdir=" + strings.Repeat("/layer:", 20_000), true},
	} {
		table := tableOf(t, "1 1 8:1 / /before rw - xfs /dev/a rw\n"+c.line+"\n2 1 8:2 / /after rw - xfs /dev/b rw\n")
		for point, want := range map[string]bool{"/before": true, "/odd": c.counts, "/after": true} {
			if _, found := table.At(point); found != want {
				t.Errorf("%s: %s is found: %v, want %v", name, point, found, want)
			}
		}
	}
}

func TestAtReturnsTopMount(t *testing.T) {
	table := tableOf(t, "1 1 8:1 / /mnt rw - xfs /dev/a rw\n2 1 8:2 / /mnt rw - xfs /dev/b rw\n")
	if m, _ := table.At("/mnt"); m.ID != 2 {
		t.Errorf("mount %d, want 2", m.ID)
	}
}

func TestFlags(t *testing.T) {
	for _, c := range []struct{ options, super, want string }{
		{"rw,noatime", "rw,errors=continue", "rw,noatime,errors=continue"},
		{"rw,noatime", "ro,errors=remount-ro", "ro,noatime,errors=remount-ro"},
		{"ro", "rw", "ro"},
		{"rw,nosuid", "rw,sync,seclabel,emergency_ro", "rw,sync,seclabel,nosuid,emergency_ro"},
	} {
		if got := (Mount{Options: c.options, SuperOptions: c.super}).Flags(); got != c.want {
			t.Errorf("%s with %s: %s, want %s", c.options, c.super, got, c.want)
		}
	}
}

// The flags of a real mount are those that Linux lists.
func TestOwnTable(t *testing.T) {
	table, err := ReadMounts(OwnMounts)
	if err != nil {
		t.Fatal(err)
	}
	listed, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	m, found := table.At("/proc")
	if line := " /proc proc " + m.Flags() + " "; !found || !strings.Contains(string(listed), line) {
		t.Errorf("Linux does not list %q", line)
	}
	if _, err := ReadMounts(t.TempDir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a process that has ended: %v, want fs.ErrNotExist", err)
	}
}

func FuzzMountinfo(f *testing.F) {
	f.Add(`36 35 98:0 /mnt1 /mnt\0402 rw,noatime master:1 - ext3 /dev/root rw,errors=continue`)
	f.Add(`1 2 3:4 \ \1 rw - x`)
	f.Add(`1 2 3:4 / /mnt rw -  none rw`)
	f.Fuzz(func(t *testing.T, line string) {
		m, ok := parse(line)
		if ok && m.Type == "" {
			t.Errorf("%q: no file system", line)
		}
	})
}
