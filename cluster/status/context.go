package status

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Defaults of Context. Options of marsadm change them.
const (
	DefaultWindow    = time.Minute
	DefaultStuck     = time.Hour
	DefaultThreshold = 10 << 20
)

// Mount is one line of the kernel's mount table.
type Mount struct{ Device, Point, FSType, Flags string }

// Context has the inputs of a report: the tree, and facts that only this machine knows. Its functions are called when
// they are needed; nil means unknown.
type Context struct {
	Tree symlinktree.Reader
	Node string // this machine
	Host string // the host of the report: Node unless --host is given
	Res  string // the resource of the report, or empty

	Now  symlinktree.Stamp // Lamport time
	Real time.Time         // wall clock

	Window    time.Duration // a host without a heartbeat for this long does not count as alive
	Stuck     time.Duration // replication counts as stuck after this time without progress
	Threshold int64         // amounts above this many bytes get a hint

	Limits *Limits // nil: DefaultLimits

	// Daemon has facts about marsd of this machine that are not in the tree; nil: unknown.
	Daemon *Daemon

	// FreeSpace returns the space of the file system of the tree on this machine. If it is nil or fails, the links of
	// marsd are used.
	FreeSpace func() (free, total int64, err error)
	// Logs lists the logfiles of a resource on this machine.
	Logs func(res string) []logfile.Info
	// Written returns when the record at a position of such a logfile was written (logfile.StampAt).
	Written func(res string, at logfile.Position) (time.Time, bool)
	// LinkAge returns the real time since the Lamport clock, which shows now, has passed a stamp.
	LinkAge func(stamp, now symlinktree.Stamp) time.Duration
	// LogAge returns the limits that marsd has measured for the age of the first record from a position on. least is 0
	// for a record that it has not noted yet.
	LogAge func(res string, at logfile.Position) (least, most time.Duration, ok bool)
	// DiskPresent reports whether a path on this machine is a usable backing disk.
	DiskPresent func(path string) bool
	// Mounts lists the mounted filesystems of this machine.
	Mounts func() []Mount
	// Resolve returns the device to which a path on this machine leads; "" if there is none. nil: links are not
	// followed.
	Resolve func(path string) string
	// Root is the directory of the tree, for commands that contain it; empty: unknown.
	Root string

	cached *evaluation

	asWritten, inForce *symlinktree.Snapshot // Tree before and after InForce
}

// evaluation caches what follows from the history of a resource. A snapshot does not change, so each result is computed
// once.
type evaluation struct {
	tree *symlinktree.Snapshot
	res  string

	h       *history.History
	split   *Split
	sides   []side             // of the split brain, that of the primary first; valid if split is set
	amounts map[string]Amounts // by host
}

func (c *Context) evaluation() *evaluation {
	s, fixed := c.Tree.(*symlinktree.Snapshot)
	if e := c.cached; fixed && e != nil && e.tree == s && e.res == c.Res {
		return e
	}
	c.cached = &evaluation{tree: s, res: c.Res, h: history.Read(c.Tree, c.Resource()), amounts: make(map[string]Amounts)}
	return c.cached
}

func (c *Context) history() *history.History { return c.evaluation().h }

// Split returns the result of DetectSplit for the resource of the context.
func (c *Context) Split() Split { return *c.evaluateSplit().split }

func (c *Context) evaluateSplit() *evaluation {
	e := c.evaluation()
	if e.split == nil {
		s, sides := detectSplit(c.Tree, e.h, c.Res)
		e.split, e.sides = &s, sides
	}
	return e
}

// about returns a copy of the context for another resource and host.
func (c *Context) about(res, host string) *Context {
	other := *c
	other.Res, other.Host = res, host
	if c.inForce != nil {
		other.InForce()
	}
	return &other
}

// Resource returns the resource of the report.
func (c *Context) Resource() symlinktree.Resource { return symlinktree.Resource(c.Res) }

// is reports whether a switch or a state of a member is on.
func (c *Context) is(flag schema.Flag, host string) bool {
	return flag.Of(c.Resource(), host).Get(c.Tree)
}

// isOff reports whether a switch of a member is known to be off. A missing link may still arrive.
func (c *Context) isOff(flag schema.Flag, host string) bool {
	v := flag.Of(c.Resource(), host).Read(c.Tree)
	return v.State != schema.Missing && !v.V
}

// Designated returns the host that the primary link names, or empty. If the link is broken, marsd uses its last valid
// value. The actual primary shows which that was.
func (c *Context) Designated() string {
	switch p := schema.Primary.Of(c.Resource()).Read(c.Tree); p.State {
	case schema.Present:
		return p.V
	case schema.Broken:
		if actual := c.membersThat(schema.IsPrimary); len(actual) == 1 {
			return actual[0]
		}
	}
	return ""
}

// designatedOrLast returns the designated primary, or the last one while none is designated.
func (c *Context) designatedOrLast() string {
	return cmp.Or(c.Designated(), schema.LastPrimary.Of(c.Resource()).Get(c.Tree))
}

// membersThat lists the members on which a switch or a state is on.
func (c *Context) membersThat(flag schema.Flag) []string {
	return slices.DeleteFunc(Members(c.Tree, c.Res), func(h string) bool { return !c.is(flag, h) })
}
