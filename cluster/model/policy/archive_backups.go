package policy

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

// This file reads and encodes the last backups of a member, one for each backup target.

// TargetAway is the problem of a backup whose target cannot be listed.
const TargetAway = "the target is missing, unreadable or another one"

// LacksSectors is the problem of a target with schema.ArchiveState.LostBytes.
const LacksSectors = "its newest image lacks sectors that no member could read"

// Backup is the last backup of a member in one target.
type Backup struct {
	schema.ArchiveState
	Compared schema.VerifyOutcome `json:"compared,omitempty"` // by the last verify
	Unlisted bool                 `json:"unlisted,omitempty"` // that verify had no secrets to look at the target
}

// record is the text of schema.BackedUp. Code that parses it as a schema.ArchiveState gets the newest backup.
type record struct {
	Backup
	Others []Backup `json:"others,omitempty"`
}

// Backups returns the backups that a member has published, the newest one first.
func Backups(t schema.Reader, res value.Resource, host string) []Backup {
	var r record
	if text, ok := t.Get(schema.BackedUp.Of(res, host).Path); !ok || json.Unmarshal([]byte(text), &r) != nil {
		return nil
	}
	return append([]Backup{r.Backup}, r.Others...)
}

// BackupIn returns the one in a target; the zero one if there is none.
func BackupIn(t schema.Reader, res value.Resource, host, target string) Backup {
	for _, b := range Backups(t, res, host) {
		if b.Target == target {
			return b
		}
	}
	return Backup{}
}

// due returns the second from which a backup is a warning.
func (b Backup) due() int64 {
	switch {
	case b.Problem == TargetAway && b.MaxAge == 0: // deleted directories must not displace the backups that follow them
		return math.MaxInt64
	case b.Problem != "", b.LostBytes > 0:
		return 0
	case b.MaxAge > 0:
		return int64(b.To)/int64(time.Second) + b.MaxAge
	}
	return math.MaxInt64
}

// EncodeBackups returns the text of the link; "" for no backups. If they do not all fit, it leaves out those that are due last.
func EncodeBackups(list []Backup) string {
	list = slices.SortedStableFunc(slices.Values(list), func(x, y Backup) int {
		return cmp.Or(cmp.Compare(x.due(), y.due()), cmp.Compare(y.To, x.To))
	})
	for ; len(list) > 0; list = list[:len(list)-1] {
		byAge := slices.SortedStableFunc(slices.Values(list), func(x, y Backup) int { return cmp.Compare(y.To, x.To) })
		r := record{byAge[0], byAge[1:]}
		for i := range r.Others {
			r.Others[i].From, r.Others[i].Comparable = 0, false // From equals To, and Comparable is about the member
		}
		if text, _ := json.Marshal(r); len(text) <= value.MaxLink || len(list) == 1 { // it has only texts and numbers
			return string(text)
		}
	}
	return ""
}
