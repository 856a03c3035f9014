package transport

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"mars/internal/format/input"
	"mars/internal/sys/vfs"
)

// SecretSize is the length of a cluster secret in bytes.
const SecretSize = 32

// Secret is the cluster secret, from which all keys that admit a node are derived. It never prints itself.
type Secret []byte

// String keeps the secret out of logs and error texts.
func (s Secret) String() string { return "[cluster secret]" }

// GoString keeps it out of %#v.
func (s Secret) GoString() string { return s.String() }

// Hex returns the text of the secret file and of MARS_SECRET.
func (s Secret) Hex() string { return hex.EncodeToString(s) }

// NewSecret makes a secret from the system's random source.
func NewSecret() Secret {
	s := make(Secret, SecretSize)
	rand.Read(s) // rand.Read never returns an error
	return s
}

// ParseSecret reads the hexadecimal text of a secret.
func ParseSecret(text string) (Secret, error) {
	text = strings.TrimSpace(text)
	if len(text) != 2*SecretSize {
		return nil, fmt.Errorf("cluster secret has %d characters, want %d hexadecimal digits", len(text), 2*SecretSize)
	}
	b, err := hex.DecodeString(text)
	if err != nil {
		// The error of package hex would quote a character of the secret.
		return nil, fmt.Errorf("cluster secret is not hexadecimal, want %d digits 0-9a-f", 2*SecretSize)
	}
	return Secret(b), nil
}

// LoadSecret reads a secret file and returns the newest secret in it. It refuses a file that other users can read.
func LoadSecret(path string) (Secret, error) {
	list, err := LoadSecrets(path)
	if err != nil {
		return nil, err
	}
	return list[len(list)-1], nil
}

// maxSecrets is the maximum of secrets in a file: two while a cluster changes its secret.
const maxSecrets = 2

// LoadSecrets reads a secret file with one secret a line, the oldest first.
func LoadSecrets(path string) ([]Secret, error) {
	b, err := readPrivate(path, "cluster secret")
	if err != nil {
		return nil, err
	}
	text, err := input.Text(b)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	lines := strings.Fields(text)
	if len(lines) == 0 || len(lines) > maxSecrets || (len(lines) > 1 && len(lines[0]) != 2*SecretSize) {
		lines = []string{text} // ParseSecret then reports the length
	}
	var list []Secret
	for _, line := range lines {
		s, err := ParseSecret(line)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		list = append(list, s)
	}
	return list, nil
}

// ReplaceSecrets atomically replaces a secret file.
func ReplaceSecrets(path string, list ...Secret) error {
	var text strings.Builder
	for _, s := range list {
		if len(s) != SecretSize {
			return fmt.Errorf("write %s: cluster secret has %d bytes, want %d", path, len(s), SecretSize)
		}
		text.WriteString(s.Hex() + "\n")
	}
	next := path + ".next"
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	if err := createPrivate(next, []byte(text.String())); err != nil {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	if err := os.Rename(next, path); err != nil {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	return vfs.OS.SyncDir(filepath.Dir(path))
}

// Mark returns an ID of the secret that does not reveal it.
func (s Secret) Mark() string {
	key, err := hkdf.Key(sha256.New, s, nil, infoMarker, 8)
	if err != nil {
		return ""
	}
	return hex.EncodeToString(key)
}

// infoMarker is the label of the ID that Mark derives.
const infoMarker = "mars secret mark v1"

// WriteSecret creates a secret file with mode 0600. It never replaces a file, because the secret of a cluster must not
// be lost by accident.
func WriteSecret(path string, s Secret) error {
	if len(s) != SecretSize {
		return fmt.Errorf("write %s: cluster secret has %d bytes, want %d", path, len(s), SecretSize)
	}
	if err := createPrivate(path, []byte(s.Hex()+"\n")); err != nil {
		return fmt.Errorf("write cluster secret: %w", err)
	}
	return nil
}

// CheckOutside returns an error if path is below root. Members and backups copy the tree, so a secret in it would
// become known.
func CheckOutside(root, path string) error {
	r, err := realPath(root)
	if err != nil {
		return err
	}
	p, err := realPath(path)
	if err != nil {
		return err
	}
	rel, err := filepath.Rel(r, p)
	if err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
		return fmt.Errorf("%s lies inside the tree %s: keep secrets outside of it", path, root)
	}
	return nil
}

// realPath resolves the symlinks in the existing part of the path.
func realPath(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	rest := ""
	for {
		r, err := filepath.EvalSymlinks(abs)
		if err == nil {
			return filepath.Join(r, rest), nil
		}
		parent := filepath.Dir(abs)
		if !errors.Is(err, fs.ErrNotExist) || parent == abs {
			return "", err
		}
		rest = filepath.Join(filepath.Base(abs), rest)
		abs = parent
	}
}

// readPrivate reads a small file that only its owner may access.
func readPrivate(path, what string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", what, err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", what, err)
	}
	if !st.Mode().IsRegular() {
		return nil, fmt.Errorf("%s %s is not a regular file", what, path)
	}
	if m := st.Mode().Perm(); m&0o077 != 0 {
		return nil, fmt.Errorf("%s %s has mode %04o: others could read it; "+
			"run chmod 0600 on it, and replace it if others may have read it already", what, path, m)
	}
	if owner, ok := st.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s %s belongs to user %d: that user can read and change the file; run chown %d on "+
			"the file, and replace its content if you do not trust that user", what, path, owner.Uid, os.Geteuid())
	}
	const limit = 4096
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	if len(b) > limit {
		return nil, fmt.Errorf("%s %s is longer than %d bytes", what, path, limit)
	}
	return b, nil
}

// createPrivate atomically creates path with mode 0600 and content b, and makes it durable. If the file exists, it
// stays unchanged and the error is fs.ErrExist.
func createPrivate(path string, b []byte) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".tmp-"+filepath.Base(path)+"-*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.Write(b); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	// Link fails if path exists; rename would replace it.
	if err := os.Link(f.Name(), path); err != nil {
		return err
	}
	return vfs.OS.SyncDir(dir)
}

// SecretFromEnv splits the value of MARS_SECRET: it is a file name if it starts with "/" or "./", otherwise the secret
// itself (hex).
func SecretFromEnv(env string) (file, inline string) {
	if strings.HasPrefix(env, "/") || strings.HasPrefix(env, "./") {
		return env, ""
	}
	return "", env
}
