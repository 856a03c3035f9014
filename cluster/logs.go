package cluster

import (
	"slices"
	"time"

	"mars/cluster/plan"
	"mars/internal/format/lineage"
	"mars/logfile"
)

// logs are the logfiles of a resource as its rounds have found them. A round checks only those in use, and lists the
// directory once in a Scan, so that replay of a log does not cost more if there are many.
type logs struct {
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

// logFacts adds the logfiles to the facts. Copies that another program has changed are read or fetched again.
func (w *worker) logFacts(f *plan.Facts, chain *logfile.Chain) {
	l := &w.logs
	if l.listed = chain != l.chain || time.Since(l.listedAt) >= w.n.cfg.Scan; chain == nil {
		*l = logs{listed: true}
		return
	}
	look := slices.Concat(chain.Used(), l.recheck, w.polledLogs())
	l.recheck = nil
	var copies []logfile.Info
	known, from := l.firsts, w.Intent().Pos.Seq
	seen := func(i logfile.Info) {
		if i.Name.Host != w.Node {
			copies = append(copies, i)
		}
		if i.Name.Host != w.Node && i.Name.Seq >= from {
			if l.firsts[i.Name] = known[i.Name]; known[i.Name].file != i {
				l.firsts[i.Name] = firstRecord{i, lineage.ReadFirst(chain, i.Name)}
			}
		}
		w.lookAtLog(f, i)
	}
	if l.listed {
		list, err := chain.List()
		if err != nil {
			w.Log.Error("cannot list logfiles", keyPath, w.Dir(), keyErr, err)
			return
		}
		*l = logs{chain: chain, listedAt: time.Now(), listed: true, firsts: make(map[logfile.Name]firstRecord)}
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
	w.fetch.CheckChanged(copies, l.listed)
	f.Logs, f.Listed = l.facts, l.listed
	for _, name := range w.activeLogs() {
		if _, ok := f.FindLog(name); !ok && name.Host != w.Node {
			w.fetch.Recheck(chain, name)
		}
	}
}

// find returns the index of a log among the facts, or where it has to be inserted.
func (l *logs) find(name logfile.Name) (at int, known bool) {
	return slices.BinarySearchFunc(l.facts, name, func(f plan.LogFact, n logfile.Name) int { return f.Name.Compare(n) })
}

func (l *logs) forget(name logfile.Name) {
	if at, known := l.find(name); known {
		l.facts = slices.Delete(l.facts, at, at+1)
	}
}

// lookAtLog adds a log to the facts, with the length that is durable.
func (w *worker) lookAtLog(f *plan.Facts, i logfile.Info) {
	l := &w.logs
	isCopy := i.Name.Host != w.Node
	size, err := l.chain.Durable(i.Name)
	if err != nil {
		l.recheck = append(l.recheck, i.Name)
	}
	if isCopy && w.rewriteRetry.Reason() == "" && l.chain.Unsynced(i.Name) {
		f.Unsynced = i.Name
	} else if err != nil {
		w.Log.Error("cannot read a logfile", keyLog, i.Name.String(), keyErr, err)
		return
	}
	if size > i.Size && isCopy && w.fetch.Recheck(l.chain, i.Name) {
		size = i.Size
	}
	at, _ := l.find(i.Name)
	l.facts = slices.Insert(l.facts, at, plan.LogFact{Name: i.Name, Size: size})
}

// activeLogs returns the log that is fetched and the log that the engine is in. Their files have to exist.
func (w *worker) activeLogs() (list []logfile.Name) {
	if log := w.fetch.Current(); w.fetch.Needs(log) {
		list = append(list, log)
	}
	if eng := w.Engine(); eng != nil && !eng.Status().Current.IsZero() {
		list = append(list, eng.Status().Current)
	}
	return list
}

// polledLogs returns activeLogs and the next own log, which marsadm log-rotate creates to ask a primary for a rotation.
func (w *worker) polledLogs() []logfile.Name {
	list := w.activeLogs()
	for _, log := range list {
		if log.Host == w.Node {
			list = append(list, logfile.Name{Seq: log.Seq + 1, Host: w.Node})
		}
	}
	return list
}
