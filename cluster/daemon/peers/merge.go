package peers

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"mars/cluster/daemon/admission"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/elapsed"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// MergerConfig is what a Merger needs of its node.
type MergerConfig struct {
	Node        string
	Root        string
	FS          vfs.FS
	Log         *slog.Logger
	Tree        *symlinktree.Tree
	Ages        *elapsed.Links
	Signatures  *admission.Keys
	AliveWindow time.Duration // a tombstone that is older was delayed
	MaxLinks    int           // see limit.go

	// Replica returns the replica of a resource; nil if the node has no worker for it.
	Replica func(symlinktree.Resource) MergeReplica
	// HasOpenDisk reports whether the disk of any resource is open.
	HasOpenDisk func() bool
}

// MergeReplica is a resource on this node. No method blocks or fails.
type MergeReplica interface {
	Open() bool                   // reports whether its disk is open
	Mode() device.Mode            // of its engine; device.Idle if the disk is closed
	Links() *symlinktree.Snapshot // the tree, with the last valid values of its broken links
	Wake()
}

// MergeSender is the peer from which links come. No method blocks or fails.
type MergeSender interface {
	Name() string
	// InFirstExchange reports whether this marsd has not yet received the whole tree of the peer.
	InFirstExchange() bool
	// ConnectedAt reports whether the peer was connected when it, or a node whose changes it passes on, wrote a link
	// with that stamp.
	ConnectedAt(symlinktree.Stamp) bool
	// NoteUnstored notes that a link of the peer was left out because of err.
	NoteUnstored(err error)
}

// Merger is the only way in for the links of peers, so that all of them pass the same rules. It merges them into the
// tree of a node. Its methods may be called concurrently.
type Merger struct {
	cfg        MergerConfig
	log        *slog.Logger
	tree       *symlinktree.Tree
	startStamp symlinktree.Stamp // when this marsd started: older links about this node that peers send are from before

	refusedDeletions refusedDeletions
	memberNotes      memberNotes
	restored         restored
	keptLinks        keptLinks
}

// NewMerger returns a Merger. Call Start before Merge.
func NewMerger(cfg MergerConfig) *Merger { return &Merger{cfg: cfg, log: cfg.Log, tree: cfg.Tree} }

// Start notes what this node has before the first links of a peer arrive.
func (m *Merger) Start() {
	m.startStamp = m.tree.Clock().Now()
	m.NoteMemberships()
}

func (m *Merger) put(path, value string) { replica.Put(m.tree, m.log, path, value) }

// MergeBatch is a list of entries from a peer.
type MergeBatch struct {
	From    MergeSender
	Entries []transport.TreeEntry
	// Joining is set for the first tree of a node that joins. It needs no signatures, because the keys come with it.
	Joining bool
}

// MergeResult tells what Merge has left out.
type MergeResult struct {
	// Ahead is the newest stamp of a link about the primary that is too far in the future for the clock of this node;
	// 0: there is none.
	Ahead symlinktree.Stamp
	// Refused are the new entries that the sender may not write, or that lack a valid signature.
	Refused []symlinktree.Entry
}

// Merge merges a peer's entries into the tree. Malformed ones and those beyond the limit of the tree are left out, and
// err names them. When ctx ends, a long list is merged only in part.
func (m *Merger) Merge(ctx context.Context, b MergeBatch) (result MergeResult, err error) {
	if len(b.Entries) == 0 {
		return result, nil
	}
	auth, limit := m.newAuthority(b), m.newLimit(b.From.Name())
	received := make([]incoming, len(b.Entries))
	for i, e := range b.Entries {
		link := &received[i]
		*link = incoming{admission.KeyEntryOf(e), schema.Find(e.Path), b.From}
		if link.at.Traits.Has(schema.MergedFirst) && auth.maySend(link) && m.keepProtected(link) && limit.allows(link) {
			m.mergeFirst(link)
		}
	}
	latest := m.tree.Clock().Limit()
	var entries, logs, heartbeats []symlinktree.Entry
	for i := range received {
		link := &received[i]
		if !m.keepLastCopy(link) {
			continue
		}
		if !limit.allows(link) { // before the next step, which keeps the signature of the link
			continue
		}
		if !auth.accepts(link, b.Entries[i]) {
			continue
		}
		if link.Stamp > latest && link.designates() {
			result.Ahead = max(result.Ahead, link.Stamp)
		}
		entries = append(entries, m.orderedLinks(link)...)
		switch {
		case !m.applyRules(link):
		case link.at.Traits.Has(schema.KeptWhileNeeded):
			logs = append(logs, link.Entry)
		case symlinktree.IsBeacon(link.Path):
			heartbeats = append(heartbeats, link.Entry)
		default:
			entries = append(entries, link.Entry)
		}
	}
	if len(logs) > 0 { // the positions that allow a deletion can be in the same list
		err = m.store(ctx, b.From, entries)
		entries = m.withoutLogsOfOthers(b.From, logs)
	}
	err = errors.Join(err, m.store(ctx, b.From, append(entries, heartbeats...)), auth.correct(), limit.err())
	result.Refused = auth.refused
	return result, err
}

// storeChunk is the number of entries after which a merge can be stopped.
const storeChunk = 2048

// store merges entries that have passed all rules.
func (m *Merger) store(ctx context.Context, from MergeSender, list []symlinktree.Entry) error {
	var errs []error
	for some := range slices.Chunk(list, storeChunk) {
		if len(errs) > 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		_, err := m.tree.Merge(from.Name(), some)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// incoming is the entry of a peer on its way into the tree.
type incoming struct {
	symlinktree.Entry
	at   schema.Place
	from MergeSender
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
	{keptWhileProtected, false, (*Merger).keepProtected},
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
