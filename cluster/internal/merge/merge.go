package merge

import (
	"log/slog"
	"time"

	"mars/cluster/local"
	"mars/device"
	"mars/internal/elapsed"
	"mars/internal/schema"
	"mars/internal/vfs"
	"mars/symlinktree"
)

// Config is what a Merger needs of its node.
type Config struct {
	Node        string
	Root        string
	FS          vfs.FS
	Log         *slog.Logger
	Tree        *symlinktree.Tree
	Ages        *elapsed.Links
	AliveWindow time.Duration // a tombstone that is older was delayed

	// Replica returns the replica of a resource; nil if the node has no worker for it.
	Replica func(symlinktree.Resource) Replica
	// HasOpenDisk reports whether the disk of any resource is open.
	HasOpenDisk func() bool
}

// Replica is a resource on this node. No method blocks or fails.
type Replica interface {
	Open() bool                   // reports whether its disk is open
	Mode() device.Mode            // of its engine; device.Idle if the disk is closed
	Links() *symlinktree.Snapshot // the tree, with the last valid values of its broken links
	Wake()
}

// Sender is the peer from which links come. No method blocks or fails.
type Sender interface {
	Name() string
	// InFirstExchange reports whether this marsd has not yet received the whole tree of the peer.
	InFirstExchange() bool
	// ConnectedAt reports whether the peer was connected when it, or a node whose changes it passes on, wrote a link
	// with that stamp.
	ConnectedAt(symlinktree.Stamp) bool
	// NoteUnstored notes that a link of the peer was left out because of err.
	NoteUnstored(err error)
}

// Merger merges the links of peers into the tree of a node. Its methods may be called concurrently.
type Merger struct {
	cfg        Config
	log        *slog.Logger
	tree       *symlinktree.Tree
	startStamp symlinktree.Stamp // when this marsd started: older links about this node that peers send are from before

	refusedDeletions refusedDeletions
	memberNotes      memberNotes
	restored         restored
	keptLinks        keptLinks
}

// New returns a Merger. Call Start before Merge.
func New(cfg Config) *Merger { return &Merger{cfg: cfg, log: cfg.Log, tree: cfg.Tree} }

// Start notes what this node has before the first links of a peer arrive.
func (m *Merger) Start() {
	m.startStamp = m.tree.Clock().Now()
	m.NoteMemberships()
}

func (m *Merger) put(path, value string) { local.Put(m.tree, m.log, path, value) }

// Merge merges a peer's entries into the tree. Malformed ones are left out, and err names them. ahead is the newest
// stamp of a link about the primary that is too far in the future for the clock of this node; 0: there is none.
func (m *Merger) Merge(from Sender, list []symlinktree.Entry) (ahead symlinktree.Stamp, err error) {
	if len(list) == 0 {
		return 0, nil
	}
	received := make([]incoming, len(list))
	for i, e := range list {
		received[i] = incoming{e, schema.Find(e.Path), from}
		if received[i].at.Traits.Has(schema.MergedFirst) {
			m.deleteResource(&received[i])
		}
	}
	limit := m.tree.Clock().Limit()
	entries := make([]symlinktree.Entry, 0, len(list))
	for i := range received {
		link := &received[i]
		if link.Stamp > limit && link.designates() {
			ahead = max(ahead, link.Stamp)
		}
		if m.applyRules(link) {
			entries = append(entries, link.Entry)
		}
	}
	_, err = m.tree.Merge(from.Name(), entries)
	return ahead, err
}

// incoming is the entry of a peer on its way into the tree.
type incoming struct {
	symlinktree.Entry
	at   schema.Place
	from Sender
}

// replaceWith gives the entry the value of this node, and a stamp with which that wins on all nodes.
func (link *incoming) replaceWith(own symlinktree.Entry) {
	link.Value = own.Value
	link.Stamp++
}

// designates reports whether the entry tells which node is or becomes primary. A flag does so only if it is set.
func (link *incoming) designates() bool {
	if !link.at.Traits.Has(schema.Designates) {
		return false
	}
	v, _ := link.at.Decode(link.Value)
	set, isFlag := v.(bool)
	return set || !isFlag
}

// rule is what the merger does with the entries whose row has one of the traits.
type rule struct {
	traits  schema.Traits
	anyHost bool // it also applies if the path names another host than this node
	// apply can change the entry. It returns false if the entry must not be merged.
	apply func(*Merger, *incoming) bool
}

// rules are applied in this order.
var rules = []rule{
	{schema.KeptWhileNeeded, true, (*Merger).keepNeededLog},
	{schema.KeepsName, false, (*Merger).keepName},
	{schema.KeptWhileOpen | schema.KeptWhilePrimary, false, (*Merger).keepUsedLink},
	{schema.OwnWhileOpen, false, (*Merger).overruleWhileOpen},
	{schema.OwnPosition, false, (*Merger).keepPosition},
	{schema.ProvesLog, false, (*Merger).noticeLostLog},
	{schema.Membership, false, (*Merger).noteMembershipFromPeer},
}

// applyRules applies the rules that the row of the entry names, and reports whether the entry is to be merged.
func (m *Merger) applyRules(link *incoming) bool {
	ofOther := link.at.Host != "" && link.at.Host != m.cfg.Node
	for _, r := range rules {
		if link.at.Traits.Has(r.traits) && (r.anyHost || !ofOther) && !r.apply(m, link) {
			return false
		}
	}
	return true
}
