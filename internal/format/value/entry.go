// Package value has the types and parsers of link values. They lie below both the schema and the tree.
package value

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ErrValue is the cause of a refused value.
var ErrValue = errors.New("bad value")

// Deleted is the value of a tombstone, which records that the link was deleted at its stamp. Readers treat a tombstone
// as absent.
const Deleted = ".deleted"

// Entry is a link: its path relative to the root (separated by slashes, without a leading one), its text, and its
// mtime. A tombstone has the value Deleted.
type Entry struct {
	Path  string
	Value string
	Stamp Stamp
}

// IsDeleted reports whether e is a tombstone.
func (e Entry) IsDeleted() bool { return e.Value == Deleted }

// Stamp is a Lamport time in nanoseconds since 1970: the mtime of a link.
type Stamp int64

// String prints SEC.NNNNNNNNN.
func (s Stamp) String() string {
	sec, ns := int64(s)/1e9, int64(s)%1e9
	if ns < 0 {
		sec, ns = sec-1, ns+1e9
	}
	return fmt.Sprintf("%d.%09d", sec, ns)
}

// Time returns the stamp as wall-clock time.
func (s Stamp) Time() time.Time { return time.Unix(0, int64(s)) }

// ParseStamp is the inverse of String for stamps since 1970.
func ParseStamp(v string) (Stamp, error) {
	sec, frac, ok := strings.Cut(v, ".")
	n, err := ParseInt(sec)
	if !ok || err != nil || len(frac) != 9 || strings.Trim(frac, "0123456789") != "" {
		return 0, fmt.Errorf("%w: stamp %.40q: want SECONDS.NNNNNNNNN", ErrValue, v)
	}
	ns, _ := strconv.ParseInt(frac, 10, 64)
	if n > (math.MaxInt64-ns)/1_000_000_000 {
		return 0, fmt.Errorf("%w: stamp %.40q: beyond the year 2262", ErrValue, v)
	}
	return Stamp(n*1e9 + ns), nil
}

// Key returns the path, by which entries are sorted.
func (e Entry) Key() string { return e.Path }
