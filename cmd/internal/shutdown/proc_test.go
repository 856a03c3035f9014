package shutdown

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// procWith returns a directory like /proc with these files.
func procWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestMappedFile(t *testing.T) {
	const anonymous = "7f20c000-7f20d000 rw-p 00000000 00:00 0\n"
	proc := procWith(t, map[string]string{
		"7/maps": anonymous + "7f20d000-7f20e000 rw-s 00000000 2b:20 12   /srv/a file (deleted)\n",
		"8/maps": anonymous + "7f20d000-7f20e000 r--p 00000000 43:32 12   /lib/libc.so\n",
	})
	nbd1 := storage{unix.Mkdev(43, 32): true}
	for pid, want := range map[string]bool{"7": true, "8": false, "9": false} {
		if got := nbd1.isMappedIn(filepath.Join(proc, pid)); got != want {
			t.Errorf("process %s has mapped a file of the device: %v", pid, got)
		}
	}
}

func TestReleasingUnits(t *testing.T) {
	proc := procWith(t, map[string]string{
		"2/cmdline": "",
		"7/cmdline": "/usr/sbin/marsd\x00--config\x00a\x00",
		"8/cmdline": "/usr/sbin/marsd\x00release-devices\x00--config\x00a\x00",
		"9/cmdline": "/opt/marsd\x00release-devices\x00",
	})
	if got := releasingUnits(proc); got != 2 {
		t.Errorf("%d units release their devices, want 2", got)
	}
}
