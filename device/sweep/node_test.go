package sweep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/format/volume"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
	"mars/symlinktree"
)

const (
	root     = "/base/mars"
	resDir   = root + "/resource-r"
	diskPath = "/dev/disk"
	sumsPath = resDir + "/local-a/checksums"
	res      = symlinktree.Resource("r")
	host     = "a"
	writer   = "a" // host whose logs the workloads use
)

// node is what marsd has of one resource: tree, logs, disk and engine.
type node struct {
	fs        vfs.FS
	tree      *symlinktree.Tree
	chain     *logfile.Chain
	disk      *device.Disk
	e         *device.Engine
	snapshots *snapshot.Store

	// turn is a lock for writing links. synctest does not recognise that a goroutine waits for the tree's own mutex.
	turn chan struct{}

	mu        sync.Mutex
	told      replayPos        // the last position whose publication has returned
	published logfile.Position // the last durable log length that was published to peers
	deleted   map[int]bool
	onDirty   func(log logfile.Name, min, end int64) bool // set by a mutant; true skips the call
}

// replayPos is the content of a replay link.
type replayPos struct {
	pos logfile.Position
	end int64
}

func logName(seq int) logfile.Name { return logfile.Name{Seq: seq, Host: writer} }

// newDisk returns a file system with a member of resource r that has no log yet.
func newDisk(seed uint64, meta crashfs.Metadata, l volume.Layout, base []byte) (*crashfs.FS, error) {
	fs := crashfs.New(seed)
	fs.SetMetadata(meta)
	if err := fs.MkdirAll("/base"); err != nil {
		return nil, err
	}
	if err := addDisks(fs, l, base); err != nil {
		return nil, err
	}
	tree, err := symlinktree.Open(root, symlinktree.Options{FS: fs, Node: host, Create: true})
	if err != nil {
		return nil, err
	}
	// The same links as after marsadm create-resource.
	start := symlinktree.Replay{Seq: 1, Origin: writer}
	version := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 1, Origin: writer}
	if err := tree.SetAllDurable(symlinktree.Entry{Path: schema.Disk.Of(res, host).Path, Value: diskPath},
		symlinktree.Entry{Path: schema.Version.Of(res, 1, host).Path, Value: version.String()},
		symlinktree.Entry{Path: schema.Replay.Of(res, host).Path, Value: start.String()}); err != nil {
		return nil, err
	}
	fs.SyncAll()
	return fs, nil
}

// open starts a node on the given file system, at the position of its replay link.
func open(fs vfs.FS, l volume.Layout, tune func(*device.EngineConfig)) (*node, error) {
	n := &node{fs: fs, turn: make(chan struct{}, 1), deleted: map[int]bool{}}
	var err error
	if n.tree, err = symlinktree.Open(root, symlinktree.Options{FS: fs, Node: host}); err != nil {
		return nil, err
	}
	if n.told, err = n.link(); err != nil {
		return nil, err
	}
	if n.disk, err = openDisks(fs, l); err != nil {
		return nil, err
	}
	if n.chain, err = logfile.OpenChain(fs, resDir); err != nil {
		return nil, err
	}
	n.snapshots = snapshot.Open(snapshot.Config{FS: fs, StateDir: resDir + "/local-" + host, Log: slog.New(slog.DiscardHandler)})
	snapshot.SetIndexMemory(n.snapshots, 8)
	cfg := device.EngineConfig{
		Snapshots: n.snapshots,
		Resource:  string(res), Host: host, Disk: n.disk, Chain: n.chain, Size: l.Size(), Positions: n,
		Now: func() time.Time { return n.tree.Clock().Now().Time() }, Log: slog.New(slog.DiscardHandler),
		Changes:      device.OpenChangeTracker(fs, resDir+"/local-"+host+"/written", l.Size(), 4096, logfile.Position{Log: n.told.pos.Log, Offset: n.told.end}, nil),
		Empty:        emptymap.Owner{FS: fs, Path: emptyPath},
		Checksums:    blocksums.Config{FS: fs, Cache: blocksums.NewCache(0), IndexPath: sumsPath + "-index", PagesPath: sumsPath},
		Lineage:      lineage.Open(lineage.Store{FS: fs, Path: resDir + "/local-" + host + "/lineage"}, n.chain, n.told.pos.Log, n.told.end > 0),
		WritebackAge: 1000 * time.Hour, SyncInterval: time.Hour, WritebackJobs: 1,
	}
	id := lineage.ID(n.told.pos.Log.Seq) << 16
	cfg.Lineage.NewID = func() lineage.ID { id++; return id } // runs must be repeatable
	if tune != nil {
		tune(&cfg)
	}
	n.e, err = device.OpenEngine(context.Background(), cfg, n.told.pos, n.told.end)
	return n, err
}

// link reads the replay link.
func (n *node) link() (replayPos, error) {
	v, _ := n.tree.Get(schema.Replay.Of(res, host).Path)
	r, err := value.ParseReplay(v)
	if err != nil {
		return replayPos{}, fmt.Errorf("replay link: %w", err)
	}
	return replayPos{logfile.Position{Log: logfile.Name{Seq: r.Seq, Host: r.Origin}, Offset: r.Min}, r.End()}, nil
}

// kill stops the node as a power cut does: nothing more is written.
func (n *node) kill(fs *crashfs.FS) {
	fs.PowerCut()
	n.close()
}

// close stops the node cleanly.
func (n *node) close() error {
	return errors.Join(n.e.Close(), n.snapshots.Close(), n.chain.Close(), n.disk.Close())
}

// Dirty and Checkpoint write the replay link, like the journal of package cluster.
func (n *node) Dirty(log logfile.Name, min, end int64) error {
	if n.onDirty != nil && n.onDirty(log, min, end) {
		return nil
	}
	return n.put(log, min, end)
}

func (n *node) Checkpoint(log logfile.Name, min, end int64) error { return n.put(log, min, end) }

func (n *node) put(log logfile.Name, min, end int64) error {
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	v := symlinktree.Replay{Seq: log.Seq, Origin: log.Host, Min: min, Len: end - min}
	if err := n.tree.Set(schema.Replay.Of(res, host).Path, v.String()); err != nil {
		return err
	}
	if err := n.tree.SyncDir(res.Dir()); err != nil {
		return err
	}
	n.mu.Lock()
	n.told = replayPos{logfile.Position{Log: log, Offset: min}, end}
	n.mu.Unlock()
	return nil
}

// promises returns the last published position and the last published log length.
func (n *node) promises() (told replayPos, published logfile.Position) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.told, n.published
}

// publish writes version links: how much of the log is durable, and the final length of the log before.
func (n *node) publish(log logfile.Name) error {
	size, err := n.chain.Durable(log)
	if err != nil {
		return err
	}
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	prev := ""
	if log.Seq > 1 {
		before := logName(log.Seq - 1)
		path := schema.Version.Of(res, before.Seq, host).Path
		prev, _ = n.tree.Get(path)
		if length, err := n.chain.Durable(before); err == nil {
			older, _ := n.tree.Get(schema.Version.Of(res, before.Seq-1, host).Path)
			if want := symlinktree.NewVersion(before.Seq, before.Host, length, older).String(); want != prev {
				if err := n.tree.Set(path, want); err != nil {
					return err
				}
				prev = want
			}
		}
	}
	if err := n.tree.Set(schema.Version.Of(res, log.Seq, host).Path, symlinktree.NewVersion(log.Seq, log.Host, size, prev).String()); err != nil {
		return err
	}
	n.mu.Lock()
	n.published = logfile.Position{Log: log, Offset: size}
	n.mu.Unlock()
	return nil
}

// known returns the logs that the version links confirm, each with its final length, and the last one with its
// published length. marsd gives this list to RecoverKnown.
func (n *node) known() (list []logfile.Position) {
	links := make(map[int]symlinktree.Version)
	last := 0
	for _, e := range n.tree.List(res.Dir()) {
		if _, name, _ := strings.Cut(e.Path, "/"); !strings.HasPrefix(name, "version-") {
			continue
		}
		if v, err := value.ParseVersion(e.Value); err == nil {
			links[v.Seq] = v
			last = max(last, v.Seq)
		}
	}
	v, ok := links[last]
	for at := v.Pos; ok; {
		list = append([]logfile.Position{{Log: logName(v.Seq), Offset: at}}, list...)
		prev, known := v.Predecessor()
		if !known {
			break
		}
		at = prev.Pos
		v, ok = links[prev.Seq]
	}
	return list
}

// unneeded returns the number of a log that is completely on the disk, or 0.
func (n *node) unneeded() int {
	told, _ := n.promises()
	n.mu.Lock()
	defer n.mu.Unlock()
	for seq := 1; seq < told.pos.Log.Seq; seq++ {
		if !n.deleted[seq] {
			return seq
		}
	}
	return 0
}

// deleteLog does what marsadm log-delete does.
func (n *node) deleteLog(seq int) error {
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	n.mu.Lock()
	n.deleted[seq] = true
	n.mu.Unlock()
	if err := n.tree.Set(schema.Log.Of(res, seq, writer).Path, symlinktree.Deleted); err != nil {
		return err
	}
	_, err := n.chain.List()
	return err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
