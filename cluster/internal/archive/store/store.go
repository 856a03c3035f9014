// Package store keeps named objects in a directory or in an S3 bucket. It knows nothing about their content.
//
// # Guarantees
//
//   - An object is durable when Put returns, and no reader sees a part of it.
//   - Each call has a time limit. No error contains credentials or the endpoint.
//   - The S3 client uses only the credentials that it was given.
package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"mars/internal/sys/vfs"
)

// Object is an entry of a listing.
type Object struct {
	Name     string // relative to the target, with slashes
	Size     int64
	Stored   time.Time // by the clock of the store
	versions []string  // oldest first. Objects never change, so the oldest version is the genuine one
}

// Store is a target. It is safe for concurrent use.
type Store interface {
	// Create makes the target an archive, unless it is one.
	Create(ctx context.Context) error
	// Check returns an error that wraps ErrNoArchive unless Create has been called for the target.
	Check(ctx context.Context) error
	// Put stores an object, and locks it until a time unless that is zero.
	Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error
	// Read fills p from an offset of an object. The error wraps fs.ErrNotExist if the object is gone. After an
	// error the caller must not use p again.
	Read(ctx context.Context, o Object, p []byte, off int64) error
	// Dirs returns the directories at the top of the target.
	Dirs(ctx context.Context) ([]string, error)
	// List returns all objects below a directory, and the present time by the clock of the store.
	List(ctx context.Context, dir string) ([]Object, time.Time, error)
	// Delete deletes an object, or returns ErrLocked.
	Delete(ctx context.Context, o Object) error
	// Lock extends the lock of an object.
	Lock(ctx context.Context, o Object, until time.Time) error
	// Close closes idle connections.
	Close()
}

// Sentinel errors.
var (
	ErrNoArchive = errors.New("has no archive")
	ErrLocked    = errors.New("the object is locked")
	errTooMany   = fmt.Errorf("a resource has more than %d objects", MaxObjects)
)

// MaxObjects limits a listing. A busy resource gets 9,000 objects a day, and 65,536 for each TiB.
const MaxObjects = 4 << 20

// The marker tells an archive from the empty directory of a missing mount.
const (
	markerName = "mars-archive"
	markerText = "This is an archive of MARS. marsadm archive list and marsadm restore read it.\n"
)

const (
	patience  = 30 * time.Second // for a call that transfers little
	leastRate = 16 << 10         // of a transfer that does not time out, in bytes per second
	listBytes = 64 << 20         // that a listing counts for its time limit
)

func timeLimit(bytes int) time.Duration { return patience + time.Duration(bytes/leastRate)*time.Second }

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
	return &directory{fs: fsys, root: target, now: now}, nil
}
