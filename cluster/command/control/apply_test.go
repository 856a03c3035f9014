package control

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"mars/cluster/command/change"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Something appears under the name of a log after a command has planned to create it. Only a rotation accepts that, and
// only if it is a logfile. Its records stay in any case.
func TestLogAppearsBeforeItsCreation(t *testing.T) {
	const (
		log     = "log-000000002-a"
		records = "what marsd has logged"
	)
	for name, tt := range map[string]struct {
		op   change.Op
		file string // the file that appears
		want error
	}{
		"marsd has rotated":         {change.CreateNextLog(log), log, nil},
		"a directory is in the way": {change.CreateNextLog(log), log + "/file", fs.ErrExist},
		"a first log has records":   {change.CreateLog(log), log, fs.ErrExist},
	} {
		t.Run(name, func(t *testing.T) {
			tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(tree.Root(), tt.file)
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(records), 0o600); err != nil {
				t.Fatal(err)
			}

			s := &Session{Env: Env{FS: vfs.OS}, Tree: tree}
			if err := s.perform(tt.op); !errors.Is(err, tt.want) {
				t.Errorf("the result is %v, want %v", err, tt.want)
			}
			if got, err := os.ReadFile(file); string(got) != records {
				t.Errorf("the file has %q (%v), want %q", got, err, records)
			}
		})
	}
}
