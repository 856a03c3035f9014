package value

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// SyncMode defines what a FLUSH or FUA waits for, besides the log of the primary: that this many other members have
// received all data up to there. The zero value is async.
type SyncMode struct {
	Members int
	// Patience is the maximum wait in semi-synchronous mode; 0 = no limit (synchronous mode). Whole milliseconds.
	Patience time.Duration
}

// Limits of a SyncMode.
const (
	MaxSyncMembers = 64
	MaxSyncTimeout = time.Hour
)

// IsSynchronous reports whether a FLUSH waits for other members without a time limit.
func (m SyncMode) IsSynchronous() bool { return m.Members > 0 && m.Patience == 0 }

func (m SyncMode) String() string {
	switch {
	case m.Members == 0:
		return "async"
	case m.Patience == 0:
		return fmt.Sprintf("sync,%d", m.Members)
	}
	return fmt.Sprintf("near,%d,%d", m.Members, m.Patience.Milliseconds())
}

// ParseSyncMode parses the value of a sync-mode link: async, sync,MEMBERS or near,MEMBERS,MILLISECONDS.
func ParseSyncMode(s string) (SyncMode, error) {
	bad := func(why string) (SyncMode, error) {
		return SyncMode{}, fmt.Errorf("%w: sync mode %.40q: %s; want async, sync,MEMBERS or near,MEMBERS,MILLISECONDS", ErrValue, s, why)
	}
	f := strings.Split(s, ",")
	want := map[string]int{"async": 1, "sync": 2, "near": 3}[f[0]]
	if want != len(f) {
		return bad("unknown")
	}
	var m SyncMode
	if want > 1 {
		n, err := strconv.Atoi(f[1])
		if err != nil || n < 1 || n > MaxSyncMembers {
			return bad(fmt.Sprintf("members are not 1 to %d", MaxSyncMembers))
		}
		m.Members = n
	}
	if want > 2 {
		ms, err := strconv.Atoi(f[2])
		if err != nil || ms < 1 || int64(ms) > MaxSyncTimeout.Milliseconds() {
			return bad(fmt.Sprintf("milliseconds are not 1 to %d", MaxSyncTimeout.Milliseconds()))
		}
		m.Patience = time.Duration(ms) * time.Millisecond
	}
	return m, nil
}
