package merge

import (
	"log/slog"
	"path"
	"path/filepath"
	"time"

	"mars/device"
	"mars/internal/elapsed"
	"mars/internal/logkey"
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

// Merge merges a peer's entries into the tree. Malformed ones are left out, and err names them. ahead is the newest
// stamp of a link about the primary that is too far in the future for the clock of this node; 0: there is none.
func (m *Merger) Merge(from Sender, list []symlinktree.Entry) (ahead symlinktree.Stamp, err error) {
	if len(list) == 0 {
		return 0, nil
	}
	m.applyResourceDeletions(from, list)
	limit := m.tree.Clock().Limit()
	entries := make([]symlinktree.Entry, 0, len(list))
	for _, news := range list {
		if news.Stamp > limit && concernsPrimary(news) {
			ahead = max(ahead, news.Stamp)
		}
		if m.stillNeeded(news) {
			m.log.Warn("not deleting a logfile that this node still needs", logkey.Peer, from.Name(), logkey.Path, news.Path)
			m.Recheck(from.Name(), path.Dir(news.Path))
			continue
		}
		if news.Path == symlinktree.UUIDPath {
			news = m.keepUUID(news)
		} else {
			news = m.keepUsedLink(from, news)
		}
		if m.contradictsOpenDisk(from, news) {
			m.overrule(from, news)
			continue
		}
		news = m.keepPosition(from, news)
		m.noticeLostLog(from, news)
		if err := m.noteMembershipFromPeer(news); err != nil {
			m.log.Error("cannot take a membership of this node over", logkey.Peer, from.Name(), logkey.Path, news.Path, logkey.Err, err)
			from.NoteUnstored(err)
			continue
		}
		entries = append(entries, news)
	}
	_, err = m.tree.Merge(from.Name(), entries)
	return ahead, err
}

// keepUUID returns the entry to merge for the uuid of a peer. A peer whose root was emptied under its marsd has none:
// it gets the present one back.
func (m *Merger) keepUUID(news symlinktree.Entry) symlinktree.Entry {
	named := func(e symlinktree.Entry) bool {
		return e.Value != "" && e.Value != symlinktree.AnyUUID && !e.IsDeleted()
	}
	mine, _ := m.tree.Entry(symlinktree.UUIDPath)
	if named(mine) && !named(news) && news.Stamp > mine.Stamp {
		news.Value = mine.Value
		news.Stamp++
	}
	return news
}

// concernsPrimary reports whether a link tells which node is or becomes primary. Only such a link prevents a member
// from becoming primary while the clocks are too far apart.
func concernsPrimary(e symlinktree.Entry) bool {
	name := filepath.Base(e.Path)
	return name == "primary" || name == "is-primary" && symlinktree.Switch(e.Value)
}
