// Package store hides the differences between the two kinds of backup target, a directory and an S3 bucket. It stores
// named objects, and knows nothing about their content.
//
// # Guarantees
//
//   - An object is durable when Put returns, and no reader sees a part of it.
//   - Each call has a time limit. No error contains credentials or the endpoint.
//   - The S3 client uses only the source of credentials that it was given.
//   - The rights to list, get, put and delete are enough for everything but locks.
package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Object is an entry of a listing. Name and Size are enough to read, lock or delete it.
type Object struct {
	Name    string // relative to the target, with slashes
	Size    int64
	Stored  time.Time // by the clock of the store
	Cold    bool      // it is in a storage class that has to be thawed before a read
	Deleted bool      // a delete marker hides it. It can be read until its version expires

	sole     bool     // its name leads to its only version, so a read needs no right on versions
	versions []string // oldest first. Objects never change, so the oldest version is the genuine one
}

// AtRisk returns why new recovery points must not depend on a listed object: ErrCold, ErrDeleted, or nil.
func (o Object) AtRisk() error {
	switch {
	case o.Cold:
		return ErrCold
	case o.Deleted:
		return ErrDeleted
	}
	return nil
}

// Query chooses a part of a listing.
type Query struct {
	Prefix  string // any beginning of the names
	After   string // only greater names
	Limit   int    // only the first so many; 0: all
	Shallow bool   // a directory below Prefix is one entry, whose name ends with a slash

	eachVersion bool // an entry for each version, the newest first
}

// cut sorts a listing, and applies the limit.
func (q Query) cut(list []Object) []Object {
	slices.SortStableFunc(list, func(x, y Object) int { return strings.Compare(x.Name, y.Name) })
	if q.Limit > 0 && len(list) > q.Limit {
		return list[:q.Limit]
	}
	return list
}

// OtherVersions returns the later uploads under the name of a listed object, oldest first. One of them can replace a damaged object.
func OtherVersions(ctx context.Context, s Store, o Object) []Object {
	if len(o.versions) < 2 {
		return nil
	}
	list, _, _ := s.Select(ctx, Query{Prefix: o.Name, eachVersion: true}) // after an error the damage stands
	list = lists.Filter(list, func(v Object) bool { return v.Name == o.Name })
	slices.Reverse(list)
	if len(list) < 2 {
		return nil
	}
	return list[1:]
}

// topDirs implements Store.Dirs.
func topDirs(ctx context.Context, s Store) (names []string, err error) {
	list, _, err := s.Select(ctx, Query{Shallow: true})
	for _, o := range list {
		if dir, _, ok := strings.Cut(o.Name, "/"); ok {
			names = append(names, dir)
		}
	}
	return slices.Compact(names), err
}

// Store is an open backup target. It is safe for concurrent use.
type Store interface {
	// Create makes the target an archive, unless it is one.
	Create(ctx context.Context) error
	// Check returns an error that wraps ErrNoArchive unless Create has been called for the target.
	Check(ctx context.Context) error
	// Bind checks the target before a writer uses it, and returns its identity. That has to be among the known ones, if
	// there are any. From then on, Put and Delete fail while the path leads to another target.
	Bind(ctx context.Context, known []string) (string, error)
	// Put stores an object, and locks it until a time unless that is zero.
	Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error
	// Read fills p from an offset of an object. The error wraps fs.ErrNotExist if the object is gone, and
	// ErrUnreadable if only this object fails.
	Read(ctx context.Context, o Object, p []byte, off int64) error
	// Dirs returns the directories at the top of the target.
	Dirs(ctx context.Context) ([]string, error)
	// List returns all objects below a directory, and the present time by the clock of the store.
	List(ctx context.Context, dir string) ([]Object, time.Time, error)
	// Select returns the objects that match a Query. Like List, it sorts by name.
	Select(ctx context.Context, q Query) ([]Object, time.Time, error)
	// Delete deletes an object, or returns ErrLocked.
	Delete(ctx context.Context, o Object) error
	// Lock extends the lock of an object.
	Lock(ctx context.Context, o Object, until time.Time) error
	// Close closes idle connections.
	Close()
}

// MaxObjects limits a listing. A busy resource gets 9,000 objects a day, and 65,536 for each TiB.
const MaxObjects = 4 << 20

// The marker tells an archive from the empty directory of a missing mount.
const (
	markerName = "mars-archive"
	markerText = "This is an archive of MARS. marsadm archive list and marsadm restore read it.\n"
)

const (
	timeout   = 30 * time.Second // for a call that transfers little
	leastRate = 16 << 10         // of a transfer that does not time out, in bytes per second
	listBytes = 64 << 20         // the bytes that a listing counts for its time limit
)

func timeLimit(bytes int) time.Duration { return timeout + time.Duration(bytes/leastRate)*time.Second }

// maxTarget is the length of the longest target, which has to fit into links.
const maxTarget = 255

const s3Scheme = "s3://"

// IsS3 reports whether a target is a bucket.
func IsS3(target string) bool { return strings.HasPrefix(target, s3Scheme) }

// ParseTarget returns the one spelling of a target: an absolute path, or s3://BUCKET/PREFIX.
func ParseTarget(typed string) (target string, err error) {
	switch scheme, rest, isURL := strings.Cut(strings.TrimSpace(typed), "://"); {
	case scheme == "":
		return "", errors.New("the target is empty")
	case !isURL && !strings.Contains(strings.Split(typed, "/")[0], ":"): // host:/dir and s3:/bucket mean no local directory
		target, err = filepath.Abs(typed)
	case strings.EqualFold(scheme, "file"):
		target, err = filepath.Abs(rest)
	case !strings.EqualFold(scheme, "s3") || strings.ContainsAny(rest, "@:?") || strings.Trim(rest, "/.") == "":
		// The text is not repeated, because it can contain a password.
		return "", errors.New("a target is a directory or s3://BUCKET/PREFIX; server and keys come from --credentials FILE or AWS_*")
	default:
		target = s3Scheme + filepath.Clean("/" + rest)[1:]
	}
	if len(target) > maxTarget || strings.ContainsFunc(target, func(r rune) bool { return unicode.IsControl(r) || r == unicode.ReplacementChar }) {
		return "", fmt.Errorf("a target has at most %d bytes of printable text", maxTarget)
	}
	return target, err
}

// Open returns the store for a result of ParseTarget. It makes no request.
func Open(target string, c Credentials, fsys vfs.FS, now func() time.Time) (Store, error) {
	if IsS3(target) {
		return openBucket(target, c)
	}
	return &directory{fs: fsys, root: target, now: now, calls: wait.CallTimeout{MaxLate: maxStuck}}, nil
}
