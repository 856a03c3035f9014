package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A shutdown leaves the other disks of the machine alone, also if they are in the directory of the links.
func TestLinkedDevices(t *testing.T) {
	dir := t.TempDir()
	for _, node := range []string{"sda", "nbd1", "nbd7", "ublkb2", "loop3"} {
		if err := os.WriteFile(filepath.Join(dir, node), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for link, node := range map[string]string{"root": "sda", "r1": "nbd1", "r2": "ublkb2", "r3": "loop3"} {
		if err := os.Symlink(filepath.Join(dir, node), filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"loop3", "nbd1", "ublkb2"}
	if got := linkedDevices(dir, dir); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
