package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"mars/internal/sys/vfs"
)

// The identity of a directory is the name of a file beside its marker. Writers that create it at the same time add one each,
// and all of them are valid. A directory of release 0.4 has only the marker, whose name stands for its identity.
const identityPrefix = markerName + "-"

func (d *directory) Create(ctx context.Context) error {
	if _, err := d.identify(ctx, nil); !errors.Is(err, ErrNoArchive) {
		return err
	}
	err := d.do(ctx, 0, func() error {
		if err := d.makeDir(d.root); err != nil {
			return err
		}
		identity := identityPrefix + strings.ToLower(rand.Text())
		if err := vfs.WriteFile(d.fs, d.path(identity), []byte(markerText), true); err != nil {
			return err
		}
		return vfs.WriteFile(d.fs, d.path(markerName), []byte(markerText), true)
	})
	if err != nil && d.Check(ctx) == nil { // another resource was faster
		return nil
	}
	return err
}

// makeDir creates a directory and its parents durably.
func (d *directory) makeDir(dir string) error {
	if _, err := d.fs.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := d.fs.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.fs.SyncDir(filepath.Dir(dir))
}

func (d *directory) Check(ctx context.Context) error {
	var known []string
	if id := d.bound.Load(); id != nil {
		known = []string{*id}
	}
	_, err := d.identify(ctx, known)
	return err
}

func (d *directory) Bind(ctx context.Context, known []string) (string, error) {
	id, err := d.identify(ctx, known)
	if err == nil {
		d.bound.Store(&id)
	}
	return id, err
}

// Identities returns all identities of a store that is bound to one of them.
func Identities(ctx context.Context, s Store, bound string) ([]string, error) {
	if d, isDirectory := s.(*directory); isDirectory {
		return d.identities(ctx)
	}
	return []string{bound}, nil
}

func (d *directory) identities(ctx context.Context) ([]string, error) {
	names, err := call(ctx, d, 0, func() ([]string, error) { return d.names("", markerName) })
	if err != nil {
		return nil, err
	}
	if !slices.Contains(names, markerName) {
		return nil, fmt.Errorf("%s %w: the file %s is missing, perhaps with a whole mount", d.root, ErrNoArchive, markerName)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, identityPrefix) })
	if len(names) == 0 {
		names = []string{markerName}
	}
	return names, nil
}

// identify returns an identity of the directory: a known one, unless none is known.
func (d *directory) identify(ctx context.Context, known []string) (string, error) {
	names, err := d.identities(ctx)
	if err != nil {
		return "", err
	}
	for _, id := range names {
		if len(known) == 0 || slices.Contains(known, id) {
			return id, nil
		}
	}
	return "", classify(fmt.Errorf("%s is another target than before, perhaps because a mount is missing", d.root), ErrNoArchive)
}
