//go:build e2e

package pitr

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
)

// fileLoad changes files, and knows their content without reading it. Their number and their size stay level.
type fileLoad struct {
	t       testing.TB
	random  *rand.Rand
	content map[string][]byte
}

// digests has the digest of each file by its path.
type digests map[string][sha256.Size]byte

func newFileLoad(t testing.TB) *fileLoad {
	return &fileLoad{t: t, random: rig.Seeded(t), content: make(map[string][]byte)}
}

// change replaces a few files, which leaves work for fstrim, and overwrites one block in each of the others.
func (l *fileLoad) change(root string) {
	const files, block = 64, 4096
	for i := range files {
		name := fmt.Sprintf("dir%d/file%d", i%8, i) // XFS spreads directories over the device
		path := filepath.Join(root, name)
		data, off := l.content[name], 0
		if data == nil || l.random.IntN(16) == 0 {
			must(l.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.RemoveAll(path)))
			data = make([]byte, (1+l.random.IntN(32))*block)
			l.content[name] = data
		} else {
			off = l.random.IntN(len(data)/block) * block
			data = data[off : off+block]
		}
		for k := range data {
			data[k] = byte(l.random.Uint32())
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
		must(l.t, err)
		_, err = f.WriteAt(data, int64(off))
		must(l.t, errors.Join(err, f.Close()))
	}
}

func (l *fileLoad) digests() digests {
	all := make(digests)
	for name, data := range l.content {
		all[name] = sha256.Sum256(data)
	}
	return all
}

// readDigests reads all files of a file system.
func readDigests(root fs.FS) (digests, error) {
	all := make(digests)
	err := fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := fs.ReadFile(root, name)
		all[name] = sha256.Sum256(data)
		return err
	})
	return all, err
}
