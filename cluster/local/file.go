package local

import (
	"errors"
	"io/fs"
	"syscall"

	"mars/internal/sys/vfs"
)

// WriteFile replaces a file in a resource's directory local-H and creates missing directories. Without durable, the
// file can be missing or truncated after a power failure.
func WriteFile(fsys vfs.FS, file string, b []byte, durable bool) error {
	return vfs.WriteFile(fsys, file, b, durable)
}

// ReadFile reads at most limit bytes of a file.
func ReadFile(fsys vfs.FS, file string, limit int64) ([]byte, error) {
	return vfs.ReadFile(fsys, file, limit)
}

// Remove removes a file of this node. It is no error if the file or its directory does not exist.
func (r *Replica) Remove(file string) error {
	err := r.FS.Remove(file)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}
