package archive

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
)

// Kind is the kind of an object.
type Kind string

// The kinds. Backup, Day and Step are images: they have the blocks in which their state differs from the image of their
// parent. An image without a parent is a base.
const (
	Log    Kind = "log" // the writes that lead from its parent to its state
	Backup Kind = "backup"
	Day    Kind = "day"
	Step   Kind = "step"
	Part   Kind = "part"   // a range of a large image
	Index  Kind = "index"  // names a group of parts
	Note   Kind = "note"   // the newest one has the Facts of its chain
	Notice Kind = "notice" // announces the deletion of objects
	Faults Kind = "faults" // the newest one names the objects that are missing or damaged
)

func (k Kind) isImage() bool { return k == Backup || k == Day || k == Step }

func (k Kind) isPart() bool { return k == Part || k == Index }

func (k Kind) hasData() bool { return k == Log || k == Part || k.isImage() }

// Name is the name of an object. A listing alone shows which recovery points exist, and which objects they need.
type Name struct {
	State  string // of the device, from NewID
	Kind   Kind
	Parent string // a state; "": none. A part or an index has its range here
	Time   time.Time
	At     logrecord.Position
	Hash   string // of the header
}

// NewID returns an ID that sorts by a number. Its random end keeps two copies of one writer apart.
func NewID(number int64) string { return fmt.Sprintf("%010d-%s", number, randomWord()) }

func randomWord() string { return strings.ToLower(rand.Text()[:8]) }

// NewChainName returns the name for a new chain of a host.
func NewChainName(host string, k Key) string { return host + "." + k.ID() + "." + randomWord() }

// ResourceDir returns the directory of a resource. Resources of one name in different clusters have their own.
func ResourceDir(resource, cluster string) string {
	return resource + "." + hashOf([]byte(cluster))[:8]
}

// hashOf returns the first half of a SHA-256.
func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

const timeLayout = "20060102T150405.000000Z"

func (n Name) String() string {
	log := ""
	if !n.At.Log.IsZero() {
		log = n.At.Log.String()
	}
	return fmt.Sprintf("%s.%s.%s.%s.%s.%d.%s", n.State, n.Kind, n.Parent, n.Time.UTC().Format(timeLayout), log, n.At.Offset, n.Hash)
}

// parseName is the inverse of String. A parent sorts before its child, so no listing has a cycle.
func parseName(text string) (n Name, ok bool) {
	f := strings.Split(text, ".")
	if len(f) != 8 || strings.Trim(f[7], "0123456789abcdef") != "" { // a copy like NAME~ must not replace its object
		return n, false
	}
	n = Name{State: f[0], Kind: Kind(f[1]), Parent: f[2], Hash: f[7]}
	n.Time, _ = time.Parse(timeLayout, f[3]+"."+f[4]) // the comparison below finds all errors
	n.At.Log, _ = logrecord.ParseName(f[5])
	n.At.Offset, _ = strconv.ParseInt(f[6], 10, 64)
	known := slices.Contains([]Kind{Log, Backup, Day, Step, Note, Notice, Faults}, n.Kind) && n.Parent < n.State
	return n, n.String() == text && (known || n.Kind.isPart())
}

// partName returns the name of the part or index of an image that begins at an address.
func partName(image Name, start int64, p PartRef) Name {
	image.Kind = Part
	image.Parent = fmt.Sprintf("%d-%d", start, p.End)
	image.Hash = p.Hash
	if p.Group != (Amount{}) {
		image.Kind, image.Parent = Index, fmt.Sprintf("%s-%d-%d", image.Parent, p.Group.Objects, p.Group.Bytes)
	}
	return image
}

// Range returns that of a part or an index; an empty one for other kinds.
func (n Name) Range() extent.Range {
	span, _ := n.parsePart()
	return span
}

// parsePart is the inverse of partName.
func (n Name) parsePart() (span extent.Range, group Amount) {
	var f [4]int64
	for i, rest := 0, n.Parent; n.Kind.isPart() && i < len(f) && rest != ""; i++ {
		var digits string
		digits, rest, _ = strings.Cut(rest, "-")
		f[i], _ = strconv.ParseInt(digits, 10, 64) // no header refers to a malformed name
	}
	return extent.Between(f[0], f[1]), Amount{int(f[2]), f[3]}
}
