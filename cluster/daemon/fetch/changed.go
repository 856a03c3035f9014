package fetch

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// Replay has checked all records of the copies before its position, but other members may still need these copies. If
// another program changes such a file, this node reads it again and reports damage before a member requests it.

// replayedCopies holds the complete copies before the replay position.
type replayedCopies struct {
	modTimes map[logfile.Name]time.Time // when the file was last written
	damaged  map[logfile.Name]int64     // offset of the first damaged record
}

// CheckChanged reads the copies in list that another program has changed. all: the list is complete.
func (f *Fetcher) CheckChanged(list []logfile.Info, all bool) {
	eng := f.r.Engine()
	if eng == nil {
		return
	}
	at := eng.Status().IngestEnd.Log
	seen := make(map[logfile.Name]time.Time)
	for _, l := range list {
		if l.Name.Seq >= at.Seq || f.Current() == l.Name {
			continue
		}
		seen[l.Name] = l.ModTime
		if was, ok := f.replayed.modTimes[l.Name]; ok && !was.Equal(l.ModTime) {
			go f.readChanged(l.Name)
		}
	}
	if !all {
		maps.Copy(f.replayed.modTimes, seen)
		return
	}
	f.replayed.modTimes = seen
	maps.DeleteFunc(f.replayed.damaged, func(l logfile.Name, _ int64) bool { _, ok := seen[l]; return !ok })
}

// readChanged checks all records of a copy.
func (f *Fetcher) readChanged(log logfile.Name) {
	chain, _ := f.r.Storage()
	if chain == nil {
		return
	}
	r, err := chain.NewReader(log, logfile.ReaderOptions{End: -1})
	if err != nil {
		return // deleted meanwhile
	}
	defer r.Close()
	for err == nil {
		_, err = r.Next(f.ctx)
	}
	at := r.Offset()
	if f.ctx.Err() != nil || errors.Is(err, fs.ErrNotExist) {
		return
	}
	f.cfg.Later(func() {
		if errors.Is(err, io.EOF) {
			delete(f.replayed.damaged, log)
			return
		}
		if f.replayed.damaged == nil {
			f.replayed.damaged = make(map[logfile.Name]int64)
		}
		f.replayed.damaged[log] = at
		f.log.Warn("another program has damaged a copy of a log", logkey.Log, log.String(), logkey.Pos, at, logkey.Err, err)
		f.r.Wake()
	})
}

// Damaged describes the copies that another program has damaged; empty if there are none. Replay on this node does not
// need them any more.
func (f *Fetcher) Damaged() string {
	list := lists.Map(slices.SortedFunc(maps.Keys(f.replayed.damaged), func(a, b logfile.Name) int { return a.Seq - b.Seq }), func(l logfile.Name) string {
		return logfile.Position{Log: l, Offset: f.replayed.damaged[l]}.String()
	})
	if len(list) == 0 {
		return ""
	}
	return fmt.Sprintf("another program has damaged copies of logs in %s, from these places on: %s. "+
		"The disk here has their data. Members that need them have to get them from another node; "+
		"when all have replayed them, marsadm log-delete-all %s removes them",
		f.dir, strings.Join(list, " "), f.res)
}
