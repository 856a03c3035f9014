package ops

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/vfs"
)

// The code in archive*.go has the commands about archives. Those that write ask marsd; those that read need no tree.

// ArchiveTarget is a backup target with its options, as the user has typed them.
type ArchiveTarget struct {
	Name            string
	KeyFile         string
	CredentialsFile string // "": the environment has them
	NoEncryption    bool
	Unshared        bool           // of a named target; false: it stays, unless the place changes
	MaxLock         *time.Duration // of a named target; nil: it stays
	job.ArchiveChoices
}

// maxSecretFile is the size of the largest file of a key or of credentials.
const maxSecretFile = 64 << 10

// readSecret reads a file, which can be a pipe, and parses it.
func readSecret[T any](option, path string, parse func([]byte) (T, error)) (value T, err error) {
	var text []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		text, err = io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	}
	if len(text) > maxSecretFile {
		err = errors.New("the file has more than 64 KiB")
	} else if err == nil {
		value, err = parse(text)
	}
	if err != nil {
		return value, refusal.New("", "%s %s: %v", option, path, err)
	}
	return value, nil
}

// resolve returns the address of the target with its credentials, and its key. Options replace the parts of a named
// target, which then has no Revision.
func (t ArchiveTarget) resolve(s *control.Session) (n archive.Named, k archive.Key, err error) {
	if n, err = lookUp(s, t.Name); err != nil {
		return n, k, err
	}
	switch bucket := store.IsS3(n.Address); {
	case t.KeyFile != "" && t.NoEncryption:
		err = refusal.Usage("give either --key or --no-encryption")
	case !bucket && t.CredentialsFile != "":
		err = refusal.Usage("--credentials is for s3://BUCKET/PREFIX, and %s is a directory", n.Address)
	case t.CredentialsFile != "":
		n.Credentials, err = readSecret("--credentials", t.CredentialsFile, func(text []byte) (store.Credentials, error) {
			return store.FromFile(t.CredentialsFile, text, s.Env.Getenv)
		})
	case bucket && n.Revision == "":
		if n.Credentials, err = store.FromVariables(s.Env.Getenv); err != nil {
			err = refusal.New("set them, and AWS_ENDPOINT_URL unless the server is Amazon's; or give --credentials FILE", "%v", err)
		}
	}
	if err == nil && t.KeyFile != "" {
		k, err = readSecret("--key", t.KeyFile, archive.ParseKey)
	} else if err == nil && n.Key != "" && !t.NoEncryption {
		k, err = archive.ParseKey([]byte(n.Key))
	}
	if k.WriterText() != n.Key || t.CredentialsFile != "" {
		n.Revision = ""
	}
	return n, k, err
}

// MakeArchiveKey writes a new restore key and its writer key into a directory. It replaces no file.
func MakeArchiveKey(s *control.Session, dir string) error {
	restore, writer, err := archive.NewKey()
	if err != nil {
		return err
	}
	paths := []string{filepath.Join(dir, "restore.key"), filepath.Join(dir, "writer.key")}
	for _, path := range paths {
		_, err := os.Lstat(path)
		if err == nil {
			return refusal.Exists.New("name another directory", "%s exists, and archives can depend on it", path)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	s.ChangeSet.NoteChange()
	if s.DryRun {
		s.Plan("would write %s and %s", paths[0], paths[1])
		return nil
	}
	err = os.MkdirAll(dir, 0o700)
	for i, text := range []string{restore, writer} {
		if err == nil {
			err = vfs.WriteFile(vfs.OS, paths[i], []byte(text), true)
		}
	}
	if err == nil {
		s.Done("%s is for backup and set-archive, and cannot decrypt", paths[1])
		s.Done("%s is for restore: move it to two places outside of the cluster, because nothing can replace it", paths[0])
	}
	return err
}
