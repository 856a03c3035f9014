// Package control runs one administrative operation against the tree of a node: it opens the tree, applies batches of
// changes, and waits for what marsd and the peers publish. It has no rule of any single operation.
package control

import (
	"cmp"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/symlinktree"
)

// Options are the settings that all operations have.
type Options struct {
	Root   string // "": MARS_ROOT, the settings of marsd, else /mars
	Node   string // this machine; "": MARS_NODE, the settings, else the host name
	Host   string // the host that the operation is about; "": Node
	Secret string // file of the cluster secret; "": MARS_SECRET, the settings, else the default file

	Force      bool // skip the checks that may be skipped; it implies Yes
	Yes        bool // consent to each Hazard
	DryRun     bool // change nothing, and do not wait
	NoWait     bool // do not wait for marsd to carry out a request
	NoServices bool // services do not follow the primary

	Timeout     time.Duration // of one operation on one resource
	Window      time.Duration // a node that was not heard for longer counts as unreachable
	Stuck       time.Duration // without progress for this long is stuck
	KeepBackups time.Duration // age of leftovers that cron removes
	ManyLogs    int           // from this many logs on, only big ones are rotated
	BigLog      int64         // bytes of a big log
}

// DefaultOptions returns the defaults of marsadm and of package admin.
func DefaultOptions() Options {
	return Options{
		Timeout: 10 * time.Minute, Window: status.DefaultWindow, Stuck: status.DefaultStuck,
		KeepBackups: 7 * 24 * time.Hour, ManyLogs: 10, BigLog: 5e9,
	}
}

// Session holds what every step of one operation needs: its options, the tree and the observer. A copy shares the tree.
type Session struct {
	Options
	Env      Env
	Observer Observer
	Units    Units
	Command  string               // name of the operation in messages
	Res      symlinktree.Resource // empty in an operation on the cluster
	Tree     *symlinktree.Tree    // set by Open

	// Watch, if set, is called in each round of a wait. An error ends the wait.
	Watch func() error
	// Measure finds the work that a wait depends on, for its progress; nil: CatchUp of Host.
	Measure Measure
	// Prompt asks a question, and reports whether the answer is yes. It is set only for a person (linux.TypedByPerson). A
	// script or a program gets a refusal instead; see RequireConsent.
	Prompt func(question string) bool
	// Script is set if a script runs marsadm, and not for other programs like the CSI driver.
	Script bool
	// ChangeSet, if set, collects the changes.
	ChangeSet *ChangeSet
	// Record, if set, is the event of the command.
	Record *AuditRecord
	// InputFile is the file whose text the operation has got, for the advice to repeat it; "" if there is none.
	InputFile string
	// HostNamed is set by Open if the caller has named the host, even if that is this node.
	HostNamed bool

	begin   time.Time
	undoing bool
	quiet   bool

	backdating *backdating // nil: all links get the present time
}

// New returns a session without a tree. env must have its defaults.
func New(command string, opt Options, env Env, observer Observer) *Session {
	opt.applySettings(env)
	opt.Yes = opt.Yes || opt.Force // it stays with the steps that run without Force
	return &Session{Options: opt, Env: env, Observer: observer, Units: noUnits{}, Command: command, begin: env.Clock()}
}

// For returns a copy of the session that works on a resource.
func (s *Session) For(res string) *Session {
	sub := *s
	sub.Res = symlinktree.Resource(res)
	return &sub
}

// Undoing returns a copy of the session that asks for no confirmation, to undo changes after a failure.
func (s *Session) Undoing() *Session {
	sub := *s
	sub.undoing = true
	return &sub
}

// On returns a copy of the session that acts on behalf of a host.
func (s *Session) On(host string) *Session {
	sub := *s
	sub.Host, sub.HostNamed = host, true
	return &sub
}

// Quietly returns a copy of the session whose batches do not trigger marsd, which notices them by itself. A trigger
// costs a request to each peer.
func (s *Session) Quietly() *Session {
	sub := *s
	sub.quiet = true
	return &sub
}

// Named adds command, resource and host to an error.
func (s *Session) Named(err error) error { return refusal.Named(err, s.Command, string(s.Res), s.Host) }

// RootDir returns the root of the tree, and whether it is the default one.
func RootDir(env Env, root string) (dir string, isDefault bool) {
	dir = cmp.Or(root, env.Getenv("MARS_ROOT"))
	return cmp.Or(dir, defaultRoot), dir == ""
}

// Open opens the tree, and sets Node and Host. It returns an error if the operation needs a cluster and there is none.
func (s *Session) Open(a rules.Access) error {
	root, isDefault := RootDir(s.Env, s.Root)
	var err error
	if s.Node, err = NodeName(s.Env, s.Node); err != nil {
		return err
	}
	if err := symlinktree.ValidName(s.Node); err != nil {
		return refusal.New("give the node another name with --node or MARS_NODE", "this node cannot take part: %v", err)
	}
	if err := checkRoot(s.Env, root, isDefault, a.Mounted); err != nil {
		return err
	}
	if isDefault && !a.ReadOnly && !s.DryRun && !isRoot() {
		return refusal.New("", "only root may change %s", root)
	}
	s.Tree, err = symlinktree.Open(root, symlinktree.Options{
		FS: s.Env.FS, Node: s.Node, Clock: symlinktree.NewClock(s.Env.Now), Lazy: true, ReadOnly: a.ReadOnly || s.DryRun,
	})
	if err != nil {
		return err
	}
	s.HostNamed = s.Host != ""
	if s.HostNamed {
		if err := rules.CheckHost(s.Tree, s.Host, s.Force); err != nil {
			return err
		}
	}
	s.Host = cmp.Or(s.Host, s.Node)
	return rules.CheckCluster(s.Tree, s.Node, a)
}

// Status returns the inputs of a report about the resource, with the present links.
func (s *Session) Status() *status.Context {
	real, ages := s.Env.Now(), s.ages()
	return &status.Context{
		Tree: s.Tree.Snapshot(), Node: s.Node, Host: s.Host, Res: string(s.Res), Root: s.Tree.Root(), Daemon: s.daemonAt(ages.reading),
		Now: s.Tree.Clock().Now(), Real: real, LinkAge: ages.OfLink, LogAge: ages.OfRecord,
		Window: s.Window, Stuck: s.Stuck, Threshold: status.DefaultThreshold,
		FreeSpace:   func() (free, total int64, err error) { return s.Env.FS.FreeSpace(s.Tree.Root()) },
		Logs:        s.Logs().Once(),
		Written:     s.Logs().Written,
		DiskPresent: s.Env.DiskPresent,
		Mounts:      s.Env.Mounts,
		Resolve:     s.Env.Resolve,
	}
}

// StatusOf returns the inputs for one of many resources in a report. It takes the limits and the facts of the node from
// base. Each result can have a goroutine of its own.
func (s *Session) StatusOf(res string, base *status.Context) *status.Context {
	c := *base
	c.Res = res
	c.Tree = s.Tree.Snapshot()
	c.Now = s.Tree.Clock().Now()
	c.Real = s.Env.Now()
	c.Logs, c.LogAge = s.Logs().Once(), s.ages().OfRecord
	return &c
}

// Logs reads the logfiles on this node.
func (s *Session) Logs() LocalLogs {
	return LocalLogs{FS: s.Env.FS, Root: s.Tree.Root(), Node: s.Node, Failed: func(res string, err error) {
		s.Detail("list logfiles of %s: %v", res, err)
	}}
}
