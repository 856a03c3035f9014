package extent

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"mars/internal/format/logrecord"
	"mars/internal/format/volume"
)

// maxToken is the length of the longest token of a barrier, in bytes. A layout record can be longer.
const maxToken = 128

// BarrierEntry returns the log entry of a barrier. The token has printable ASCII characters and no blank.
func BarrierEntry(token string) (logrecord.Entry, error) {
	tooLong := len(token) > maxToken && volume.ParseRecord(token) == nil
	unprintable := strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' })
	if token == "" || tooLong || unprintable {
		return logrecord.Entry{}, fmt.Errorf("%w: token %q: want 1 to %d printable ASCII characters without blanks",
			syscall.EINVAL, token, maxToken)
	}
	text := "v1 token=" + token
	return logrecord.Entry{Code: logrecord.CodeMark, Data: []byte(text + strings.Repeat(" ", -len(text)&7))}, nil
}

// BarrierOf returns the token of a barrier. It is empty for other records, and for a barrier of an unknown version.
func BarrierOf(rec *logrecord.Record) string {
	if rec.Code != logrecord.CodeMark {
		return ""
	}
	return parseBarrier(string(rec.Data))
}

func parseBarrier(text string) (token string) {
	words := strings.Fields(text)
	for _, word := range words {
		if token, ok := strings.CutPrefix(word, "token="); ok && words[0] == "v1" {
			return token
		}
	}
	return ""
}

// endAtBarrier ends the newest memtable if its last record is a barrier, and reports that. An empty token stands for
// another record. mu is held.
func (x *Index) endAtBarrier(token string) bool {
	if token == "" {
		return false
	}
	l := x.newest()
	l.Barrier = token
	x.freeze(l.Log, l.End)
	return true
}

// HasBarrier reports whether a memtable ends at a barrier that match accepts.
func (x *Index) HasBarrier(match func(token string) bool) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.ContainsFunc(x.list, func(l *Memtable) bool { return match(l.Barrier) })
}
