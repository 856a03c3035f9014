package logs

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/pagecache"
	"mars/logfile"
)

// The code in files*.go manages the logfiles of a resource on this node. It lists them for the planner, repairs damaged
// copies, sets the logs of discarded branches aside, and deletes those that are not needed.

// FilesConfig has the settings and the parts that Files needs.
type FilesConfig struct {
	Fetcher   *fetch.Fetcher
	PageCache *pagecache.Budget
	Saver     *Saver
	Now       func() time.Time
	Scan      time.Duration   // the directory is listed this often
	Retry     replica.Backoff // of copies that could not be synced
}

// Files opens, lists, repairs and removes the logfiles of a resource. The goroutine of the worker and its transition
// call the methods.
type Files struct {
	*replica.Replica
	cfg   FilesConfig
	fetch *fetch.Fetcher

	listing
	discarded    discardedLogs
	damage       damagedSource
	tailCutAt    logfile.Position // see plan.Facts
	rewriteRetry replica.Backoff  // of copies that could not be synced; nothing waits for it
}

// NewFiles returns the logfiles of a resource; they are not open yet.
func NewFiles(r *replica.Replica, cfg FilesConfig) *Files {
	return &Files{Replica: r, cfg: cfg, fetch: cfg.Fetcher, rewriteRetry: cfg.Retry}
}

// listing has the logfiles as the rounds have found them. A round checks only those in use, and lists the
// directory once in a Scan, so that replay of a log does not cost more if there are many.
type listing struct {
	chain    *logfile.Chain // the one that the logs belong to
	listedAt time.Time      // when the directory was listed
	listed   bool           // the present round has listed it
	facts    []plan.LogFact // sorted
	recheck  []logfile.Name // the next round checks them, too

	copies []logfile.Info               // logs of other nodes in the directory
	firsts map[logfile.Name]firstRecord // of the copies that replay has not left
}

// firstRecord is the first record of a copy. It is read again when the size or the time of the file has changed.
type firstRecord struct {
	file logfile.Info
	lineage.First
}

// AddFacts adds the logfiles to the facts. Copies that another program has changed are read or fetched again.
func (ls *Files) AddFacts(f *plan.Facts, chain *logfile.Chain) {
	l := &ls.listing
	l.listed = chain != l.chain || time.Since(l.listedAt) >= ls.cfg.Scan
	if chain == nil {
		*l = listing{listed: true}
		return
	}
	look := slices.Concat(chain.Used(), l.recheck, ls.polledLogs())
	l.recheck = nil
	var copies []logfile.Info
	known, from := l.firsts, ls.MemberState().Pos.Seq
	seen := func(i logfile.Info) {
		if i.Name.Host != ls.Node {
			copies = append(copies, i)
		}
		if i.Name.Host != ls.Node && i.Name.Seq >= from {
			first := known[i.Name]
			if first.file != i {
				first = firstRecord{i, lineage.ReadFirst(chain, i.Name)}
			}
			l.firsts[i.Name] = first
		}
		ls.lookAtLog(f, i)
	}
	if l.listed {
		list, err := chain.List()
		if err != nil {
			ls.Log.Error("cannot list logfiles", logkey.Path, ls.Dir(), logkey.Err, err)
			return
		}
		*l = listing{chain: chain, listedAt: time.Now(), listed: true, firsts: make(map[logfile.Name]firstRecord)}
		for _, i := range list {
			seen(i)
		}
		l.copies = copies
	} else {
		for _, name := range look {
			l.forget(name)
			if i, ok := chain.Look(name); ok {
				seen(i)
			}
		}
	}
	ls.fetch.CheckChanged(copies, l.listed)
	f.Logs, f.Listed = l.facts, l.listed
	for _, name := range ls.activeLogs() {
		if _, ok := f.FindLog(name); !ok && name.Host != ls.Node {
			ls.fetch.Recheck(chain, name)
		}
	}
}

// Listed reports whether the present round has listed the directory.
func (ls *Files) Listed() bool { return ls.listed }

// Copies returns the logs of other nodes that the last listing has found.
func (ls *Files) Copies() []logfile.Info { return ls.copies }

// find returns the index of a log among the facts, or where it has to be inserted.
func (l *listing) find(name logfile.Name) (at int, known bool) {
	return slices.BinarySearchFunc(l.facts, name, func(f plan.LogFact, n logfile.Name) int { return f.Name.Compare(n) })
}

func (l *listing) forget(name logfile.Name) {
	if at, known := l.find(name); known {
		l.facts = slices.Delete(l.facts, at, at+1)
	}
}

// lookAtLog adds a log to the facts, with the length that is durable.
func (ls *Files) lookAtLog(f *plan.Facts, i logfile.Info) {
	l := &ls.listing
	isCopy := i.Name.Host != ls.Node
	size, err := l.chain.Durable(i.Name)
	if err != nil {
		l.recheck = append(l.recheck, i.Name)
	}
	if isCopy && ls.rewriteRetry.Reason() == "" && l.chain.Unsynced(i.Name) {
		f.Unsynced = i.Name
	} else if err != nil {
		ls.Log.Error("cannot read a logfile", logkey.Log, i.Name.String(), logkey.Err, err)
		return
	}
	if size > i.Size && isCopy && ls.fetch.Recheck(l.chain, i.Name) {
		size = i.Size
	}
	at, _ := l.find(i.Name)
	l.facts = slices.Insert(l.facts, at, plan.LogFact{Name: i.Name, Size: size})
}

// activeLogs returns the log that is fetched and the log that the engine is in. Their files have to exist.
func (ls *Files) activeLogs() (list []logfile.Name) {
	if log := ls.fetch.Current(); ls.fetch.Needs(log) {
		list = append(list, log)
	}
	if eng := ls.Engine(); eng != nil && !eng.Status().Current.IsZero() {
		list = append(list, eng.Status().Current)
	}
	return list
}

// polledLogs returns activeLogs and the next own log, which marsadm log-rotate creates to ask a primary for a rotation.
func (ls *Files) polledLogs() []logfile.Name {
	list := ls.activeLogs()
	for _, log := range list {
		if log.Host == ls.Node {
			list = append(list, logfile.Name{Seq: log.Seq + 1, Host: ls.Node})
		}
	}
	return list
}

// State returns the state of the log that the engine is in.
func (ls *Files) State(chain *logfile.Chain, st device.Status) plan.LogState {
	switch logging := st.Mode == device.Logging; {
	case errors.Is(st.DiskErr, logfile.ErrTruncated):
		return plan.LogLost
	case st.Mode == device.Bypassing:
		return plan.LogBypassed
	case st.Mode == device.Draining, st.Mode == device.LogFailed && st.LogFull:
		return plan.LogFull
	case st.Mode == device.LogFailed:
		return plan.LogFailed
	case (logging || st.Current.Host != ls.Node) && chain.Truncated(st.Current):
		return plan.LogTruncated
	case logging && chain.Removed(st.Current):
		return plan.LogRemoved
	}
	return plan.LogSound
}

// NewChain opens the logfiles of the resource.
func (ls *Files) NewChain() (*logfile.Chain, error) {
	chain, err := logfile.OpenChain(ls.FS, ls.Dir())
	if err == nil {
		chain.LimitCache(ls.cfg.PageCache)
	}
	return chain, err
}

// OpenChain opens the resource's logfiles once the directory exists.
func (ls *Files) OpenChain() error {
	if c := ls.Chain(); c != nil {
		return nil
	}
	c, err := ls.NewChain()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(c.CutFill(ls.Node), ls.fetch.Inherit(c)); err != nil {
		return errors.Join(err, c.Close())
	}
	ls.SetStorage(c, nil)
	return nil
}

// CloseChain closes the logfiles, which a detach leaves open for peers.
func (ls *Files) CloseChain() {
	chain := ls.Chain()
	ls.SetStorage(nil, nil)
	if chain != nil {
		chain.Close()
	}
}

// Purge deletes logs that are not needed.
func (ls *Files) Purge(a plan.Purge) error {
	ls.Log.Info("removed logfiles that are not needed", logkey.Because, "space is low", "count", len(a.Logs), "everywhere", a.Everywhere)
	return ls.DeleteLogs(a)
}

// DeleteLogs deletes logs on this node, or in the whole cluster.
func (ls *Files) DeleteLogs(a plan.Purge) error {
	chain := ls.Chain()
	var errs []error
	for _, l := range a.Logs {
		if a.Everywhere {
			if err := ls.Tree.Delete(schema.Log.Of(ls.Res, l.Seq, l.Host).Path); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if err := chain.Remove(l); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
