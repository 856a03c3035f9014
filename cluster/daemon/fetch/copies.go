package fetch

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// Copies tracks how much of each copy is known to be valid. After a power failure, a copy from an earlier run of marsd
// can have its full length although data is lost.
type Copies struct {
	r    localReplica
	node string
	res  symlinktree.Resource
	log  *slog.Logger

	mu sync.Mutex
	// length up to which a copy has to be read before it counts: an earlier marsd has left it, or Doubt was called
	inherited map[logfile.Name]int64
	verified  map[logfile.Name]int64 // how much of that was read and checked since, apart from replay
}

// earlierVerified reports whether everything before log is valid here. A report about log implies that.
func (c *Copies) earlierVerified(log logfile.Name) bool {
	_, eng := c.r.Storage()
	if eng == nil {
		return false
	}
	st := eng.Status()
	return st.IngestEnd.Log.Seq >= log.Seq || (st.ReplayErr == nil && len(c.unverified(log, false)) == 0)
}

// unverified returns the copies between the log of the replay position and log (with: including log) that are from an
// earlier run of marsd and were not read completely since.
func (c *Copies) unverified(log logfile.Name, with bool) (list []logfile.Name) {
	_, eng := c.r.Storage()
	if eng == nil {
		return nil
	}
	from := eng.Status().IngestEnd.Log
	c.mu.Lock()
	all := maps.Clone(c.inherited)
	c.mu.Unlock()
	for l, size := range all {
		inRange := from.Seq <= l.Seq && (l.Seq < log.Seq || (with && l == log))
		if size > 0 && inRange && c.Vouched(l, size) < size {
			list = append(list, l)
		}
	}
	if len(list) > 0 {
		if v := c.r.History(); v.Follows(from, log) { // logs of an abandoned branch do not count
			list = slices.DeleteFunc(list, func(l logfile.Name) bool { return l != from && l != log && !v.Follows(l, log) })
		}
	}
	return list
}

// verifyAll reads these copies, independently of replay, which may be paused or delayed. Otherwise neither a sync mode
// nor a failover could count this replica until replay has passed them. A damaged copy remains unverified: replay finds
// the damage and has it fetched again.
func (c *Copies) verifyAll(ctx context.Context, list []logfile.Name) {
	chain, eng := c.r.Storage()
	if eng == nil {
		return
	}
	for _, l := range list {
		c.mu.Lock()
		size, from := c.inherited[l], c.verified[l]
		c.mu.Unlock()
		if at := eng.Status().IngestEnd; at.Log == l {
			from = max(from, at.Offset)
		}
		to, err := c.verifyRecords(ctx, chain, l, from, size)
		c.mu.Lock()
		if c.inherited[l] == size { // no call of Doubt meanwhile
			c.verified[l] = to
			if to >= size {
				c.inherited[l] = 0
			}
		}
		c.mu.Unlock()
		if errors.Is(err, fs.ErrNotExist) {
			c.Refetched(l, 0) // deleted meanwhile
		} else if err != nil {
			c.log.Debug("cannot verify a copy from before the start of marsd, so it does not count", logkey.Log, l.String(), logkey.Err, err)
		} else {
			c.r.Wake() // to publish the new length
		}
	}
}

// verifyRecords reads the records of a log up to size, or until replay has read them. It returns the end of what it has
// read.
func (c *Copies) verifyRecords(ctx context.Context, chain *logfile.Chain, log logfile.Name, from, size int64) (to int64, err error) {
	r, err := chain.NewReader(log, logfile.ReaderOptions{Start: from, End: -1})
	if err != nil {
		return from, err
	}
	defer r.Close()
	for n := 1; r.Offset() < size && (n%1024 > 0 || c.Vouched(log, size) < size); n++ {
		if _, err := r.Next(ctx); err != nil {
			return r.Offset(), err
		}
	}
	return r.Offset(), nil
}

// Vouched returns how much of a log with size bytes is valid here. The version link and reports to the primary use it.
func (c *Copies) Vouched(log logfile.Name, size int64) int64 {
	if log.Host == c.node {
		return size // crash recovery decides about this node's own logs
	}
	known := copyState{log: log, size: size, inherited: c.Inherited(log)}
	if known.inherited > 0 {
		known.published = c.published(c.r.Links(), c.r.History, log)
	}
	if _, eng := c.r.Storage(); eng != nil {
		st := eng.Status()
		known.replayed, known.damaged = st.IngestEnd, st.ReplayErr != nil
	} else if pos, ok := schema.Replay.Of(c.res, c.node).Lookup(c.r.Links()); ok {
		// While the disk is closed nothing is read. The disk has everything up to its position.
		known.replayed = pos.Start()
	}
	return known.verifiedLength()
}

// published returns the length of a copy in the links of this node. It was durable before they were written.
func (c *Copies) published(s *symlinktree.Snapshot, readHistory func() *history.History, log logfile.Name) int64 {
	if v, ok := schema.Version.Of(c.res, log.Seq, c.node).Lookup(s); ok && plan.LogNameOf(v) == log {
		return v.Pos
	}
	if _, ok := schema.Fetched.Of(c.res, c.node).Lookup(s); !ok {
		return 0
	}
	length, _ := failover.Holds(s, c.res, readHistory(), c.node, log)
	return length
}

// copyState is what is known about the copy of a log.
type copyState struct {
	log       logfile.Name
	size      int64            // length of the file
	inherited int64            // length when this marsd started
	published int64            // length in the version link or the link fetched, possibly written by an earlier marsd
	replayed  logfile.Position // replay position
	damaged   bool             // replay has failed there
}

// verifiedLength returns how much of the copy is valid. Of the part that existed when this marsd started, only what
// replay has read counts, and what the version link says: it was durable before that was published. After damage
// nothing counts.
func (c copyState) verifiedLength() int64 {
	passed := c.replayed.Log.Seq > c.log.Seq
	inheritedReplayed := c.replayed.Log == c.log && c.replayed.Offset >= c.inherited
	inheritedValid := !c.damaged && (c.published >= c.inherited || inheritedReplayed)
	if passed || inheritedValid {
		return c.size
	}
	var n int64
	if c.replayed.Log == c.log {
		n = c.replayed.Offset
	}
	if !c.damaged {
		n = max(n, c.published)
	}
	return min(n, c.size)
}

// Inherited returns the length up to which a copy has to be read before it counts; 0 if this marsd has written all of
// it.
func (c *Copies) Inherited(log logfile.Name) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inherited[log]
}

// Refetched records that the copy of a log was written by this marsd from offset at on.
func (c *Copies) Refetched(log logfile.Name, at int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inherited[log] = min(c.inherited[log], at)
}

// Doubt records that the first size bytes of a copy may have lost data and must be read again.
func (c *Copies) Doubt(log logfile.Name, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inherited[log] = size
	delete(c.verified, log)
}

// Inherit records the lengths of all copies that exist at the start, without the ends that a crash has left incomplete.
func (c *Copies) Inherit(chain *logfile.Chain) error {
	list, err := chain.List()
	if err != nil {
		return err
	}
	links := c.r.Links()
	readHistory := sync.OnceValue(c.r.History) // its cost grows with the number of logs
	for _, l := range list {
		if l.Name.Host != c.node {
			durable := max(c.published(links, readHistory, l.Name), c.replayed(links, l))
			c.cutUnwritten(chain, l, durable)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inherited, c.verified = make(map[logfile.Name]int64), make(map[logfile.Name]int64)
	for _, l := range list {
		if c.inherited[l.Name], err = chain.Size(l.Name); err != nil {
			return err
		}
	}
	return nil
}

// replayed returns how much of a copy replay has written to the disk, for which it has made that part durable first.
func (c *Copies) replayed(s *symlinktree.Snapshot, l logfile.Info) int64 {
	at := schema.Replay.Of(c.res, c.node).Get(s).DirtyEnd()
	switch {
	case l.Name == at.Log:
		return at.Offset
	case l.Name.Seq < at.Log.Seq:
		return l.Size
	}
	return 0
}

// cutUnwritten ends a copy at its first invalid record after the durable length. A power failure leaves such records.
// Replay would stop at them with an error, which prevents a failover if no other member can send that part again.
func (c *Copies) cutUnwritten(chain *logfile.Chain, l logfile.Info, durable int64) {
	end, err := logrecord.IntactEnd(copyReader{chain, l.Name}, l.Name, durable, l.Size)
	if err == nil && end < l.Size {
		err = chain.Truncate(l.Name, end)
	}
	switch {
	case err != nil:
		c.log.Warn("cannot check the end of the copy of a log", logkey.Log, l.Name.String(), logkey.Err, err)
	case end < l.Size:
		c.log.Info("removed the incomplete end that a crash has left in the copy of a log",
			logkey.Log, l.Name.String(), "bytes", l.Size-end)
	}
}

// copyReader reads one log of a chain.
type copyReader struct {
	chain *logfile.Chain
	log   logfile.Name
}

func (r copyReader) ReadAt(p []byte, off int64) (int, error) { return r.chain.ReadAt(r.log, p, off) }
