package elapsed

import (
	"slices"
	"sync"
	"time"

	"mars/internal/sys/linux"
	"mars/logfile"
)

// Log knows when the logs of a resource have reached which position. It is safe for concurrent use.
type Log struct {
	file File

	mu      sync.Mutex
	spans   timeline
	logs    []logfile.Name // see Follow; nil: not called since OpenLog
	cutBack bool           // the end has moved back, so the next records can be of any age
	changed bool           // since the file was written
	saved   time.Time
}

// OpenLog reads the file, if there is one.
func OpenLog(f File) *Log {
	spans, _ := f.read()
	return &Log{file: f, spans: spans}
}

func progressOf(p logfile.Position) progress { return progress{int64(p.Log.Seq), p.Offset} }

// Follow names the logs that are still to be replayed, oldest first. A new one does not inherit the ages of a log of
// another branch that has its number.
func (l *Log) Follow(logs []logfile.Name) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logs != nil && !slices.Equal(logs, l.logs) {
		if i := slices.IndexFunc(logs, func(n logfile.Name) bool { return !slices.Contains(l.logs, n) }); i >= 0 {
			l.cut(progressOf(logfile.Position{Log: logs[i]}))
		}
	}
	l.logs = logs
}

// cut drops the notes about the records after m. mu is held.
func (l *Log) cut(m progress) {
	if len(l.spans) > 0 && m.compare(l.spans.last().end) < 0 {
		l.spans = l.spans.cut(m)
		l.cutBack = true
		l.changed = true
	}
}

// Note notes the end of the newest log that has records. Those that were not noted before are at most newest old.
func (l *Log) Note(end logfile.Position, newest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, m := linux.Uptime(), progressOf(end)
	l.cut(m)
	from := now - Unknown
	if len(l.spans) > 0 {
		if m == l.spans.last().end {
			return
		}
		if !l.cutBack {
			from = max(now-newest, l.spans.last().from)
		}
	}
	l.spans = append(l.spans, span{m, from, now}).thin(now, nil)
	l.cutBack, l.changed = false, true
}

// Forget drops the details about the records before a position.
func (l *Log) Forget(before logfile.Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.spans.find(progressOf(before)); i > 2 {
		l.spans = l.spans[i-2:] // Note needs the beginning of the last span
		l.spans[0].from = linux.Uptime() - Unknown
	}
}

// Save writes the file if it is out of date. If that is too early, it returns when to call it again.
func (l *Log) Save() (again time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.changed {
		return 0, nil
	}
	if wait := l.spans.savePause() - time.Since(l.saved); wait > 0 {
		return wait, nil
	}
	l.changed, l.saved = false, time.Now()
	return 0, l.file.write(l.spans)
}

// Age returns the least and the greatest age of the first record from a position on. A record that was not noted yet
// has the least age 0. ok is false if nothing was noted at all.
func (l *Log) Age(at logfile.Position) (least, most time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.spans) == 0 {
		return 0, 0, false
	}
	i := l.spans.find(progressOf(at))
	if i == len(l.spans) {
		most, _ = l.spans.last().ages(linux.Uptime())
		return 0, most, true
	}
	least, most = l.spans[i].ages(linux.Uptime())
	return max(least, 1), most, true
}
