package snapshots

import (
	"io/fs"
	"strings"
	"testing"

	"mars/internal/sys/vfs"
)

// twoSpaces has 100 of 1000 bytes free below /mars and /same, and 100 of 2000 in /other.
type twoSpaces struct{ vfs.FS }

func (twoSpaces) FreeSpace(name string) (free, total int64, err error) {
	switch {
	case name == "/other":
		return 100, 2000, nil
	case strings.HasPrefix(name, "/mars"), name == "/same":
		return 100, 1000, nil
	}
	return 0, 0, fs.ErrNotExist
}

func (twoSpaces) Lstat(name string) (fs.FileInfo, error) {
	if strings.HasPrefix(name, "/other") {
		return vfs.OS.Lstat("/")
	}
	return nil, fs.ErrNotExist
}

func TestRoom(t *testing.T) {
	r := &Room{FS: twoSpaces{}, Root: "/mars", Reserve: func(_ int64, hasLogs bool) int64 {
		if hasLogs {
			return 60
		}
		return 10
	}}
	for dir, most := range map[string]int64{"/mars/resource-r0/local-a": 40, "/same/r0.a": 40, "/other/r0.a": 90} {
		if err := r.Check(dir, most); err != nil || r.Check(dir, most+1) == nil {
			t.Errorf("%s: want room for exactly %d bytes: %v", dir, most, err)
		}
	}
	if err := r.Check("/gone/r0.a", 0); err != nil {
		t.Errorf("a file system that does not report its space ends snapshots: %v", err)
	}
}
