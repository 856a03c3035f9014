package testutil

import (
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// DependOnSources keeps go test from reusing this package's result after any source has changed. Tests that build
// programs call it, because go test sees only their imports and the directories that they read. It has no effect in
// TestMain.
var DependOnSources = sync.OnceFunc(func() {
	_, self, _, _ := runtime.Caller(0)
	root := filepath.Join(filepath.Dir(self), "../../..")
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != root && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		return nil
	})
})
