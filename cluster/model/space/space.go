package space

import (
	"fmt"
	"strings"

	"mars/internal/format/input"
)

// The levels of the original. Each has a reserve. A level is reached when less space is free than its reserve and those
// of all higher levels together.
const (
	LevelWarn      = 1 // warn; the primary rotates and deletes logs that no member needs
	LevelPurge     = 2 // secondaries delete copies that no member needs
	LevelFetch     = 3 // secondaries stop fetching
	LevelEmergency = 4 // primaries go into emergency mode
)

// Amount is a part of a file system.
type Amount struct {
	Bytes   int64
	Percent float64 // of the file system; if Bytes is set, too, the smaller of both counts
}

// parseAmount parses a size (input.Size), PERCENT% or SIZE:PERCENT%.
func parseAmount(s string) (a Amount, err error) {
	bytes, percent, both := strings.Cut(s, ":")
	if !both && strings.HasSuffix(s, "%") {
		bytes, percent = "", s
	}
	if bytes != "" || both {
		if a.Bytes, err = input.Size(bytes, input.Binary); err != nil {
			return a, err
		}
		if a.Bytes == 0 {
			return a, fmt.Errorf("%q keeps no space free", s)
		}
	}
	if percent != "" || both {
		a.Percent, err = input.Percent(percent)
		if err != nil || !strings.HasSuffix(percent, "%") || !(a.Percent > 0 && a.Percent <= 100) {
			return a, fmt.Errorf("%q is not an amount of space: want SIZE (as in 2G), PERCENT%% or SIZE:PERCENT%%", s)
		}
	}
	return a, nil
}

// Reserves holds the reserves of levels 1 to 4.
type Reserves [LevelEmergency]Amount

// DefaultReserves returns 2 GiB for each level, as in the original, but at most 1 % of the file system.
func DefaultReserves() (r Reserves) {
	for i := range r {
		r[i] = Amount{Bytes: 2 << 30, Percent: 1}
	}
	return r
}

// ParseReserves parses the amounts of levels 1 to 4, separated by commas.
func ParseReserves(s string) (r Reserves, err error) {
	parts := strings.Split(s, ",")
	if len(parts) != len(r) {
		return r, fmt.Errorf("%q has %d amounts, want %d: for the levels warn, purge, fetch, emergency", s, len(parts), len(r))
	}
	for i, p := range parts {
		if r[i], err = parseAmount(strings.TrimSpace(p)); err != nil {
			return r, err
		}
	}
	return r, nil
}

// inEmergency reports whether a resource has to be in emergency mode. was tells whether it is now. limit is its
// emergency-limit: the percentage of all that has to be left after the reserves; 0: none. The mode ends only at level
// 0, with one percent more than the limit.
func inEmergency(was bool, level int, limit, rest, all int64) bool {
	switch {
	case level >= LevelEmergency:
		return true
	case was && level > 0:
		return true
	case limit <= 0:
		return false
	case was:
		limit = min(limit+1, 100)
	}
	return isBelow(limit, rest, all)
}

// nearLimit is how close to an emergency-limit a primary starts to delete logs.
const nearLimit = 5 // percent

func isBelow(percent, rest, all int64) bool {
	return float64(rest)*100 < float64(percent)*float64(all)
}

// State is what package plan needs to know about the file system of the logs.
type State struct {
	Level     int
	Free      int64 // bytes, including the space that logs have allocated ahead
	Below     int64 // bytes: the threshold of the present level
	Emergency bool  // this resource is in emergency mode
	Held      bool  // ... although there is enough space, because its log got none a short time ago (--emergency-hold)
	Limit     int64 // emergency-limit of this resource in percent, 0 = none
	Near      bool  // the emergency-limit of some resource is close
	Allowed   bool  // emergency mode is allowed
}

// IsShort reports whether the space is short. That begins before snapshots have to give theirs back.
func (s State) IsShort() bool { return s.Level >= LevelWarn || s.Near || s.Emergency }

func (a Amount) String() string {
	switch {
	case a.Percent == 0:
		return input.FormatSize(a.Bytes)
	case a.Bytes == 0:
		return fmt.Sprintf("%g%%", a.Percent)
	}
	return fmt.Sprintf("%s:%g%%", input.FormatSize(a.Bytes), a.Percent)
}

func (a Amount) of(total int64) int64 {
	part := int64(a.Percent / 100 * float64(total))
	switch {
	case a.Percent == 0:
		return a.Bytes
	case a.Bytes == 0:
		return part
	}
	return min(a.Bytes, part)
}

func (r Reserves) String() string {
	var parts []string
	for _, a := range r {
		parts = append(parts, a.String())
	}
	return strings.Join(parts, ",")
}

// Validate refuses a level without a reserve.
func (r Reserves) Validate() error {
	for i, a := range r {
		outOfRange := a.Bytes < 0 || a.Percent < 0 || a.Percent > 100
		empty := a.Bytes == 0 && a.Percent == 0
		if outOfRange || empty {
			return fmt.Errorf("reserve of level %d is %s, want more than nothing", i+1, a)
		}
	}
	return nil
}

// threshold returns how much must be free to stay below level.
func (r Reserves) threshold(level int, total int64) (n int64) {
	for _, a := range r[level-1:] {
		n += a.of(total)
	}
	return n
}

// nextLevel returns the level that follows from the present one and the free space. It rises at once. It falls by one
// step at a time, when an eighth of the reserve is free beyond the threshold.
func (r Reserves) nextLevel(level int, free, total int64) int {
	for l := LevelEmergency; l > level; l-- {
		if free < r.threshold(l, total) {
			return l
		}
	}
	if level > 0 && free >= r.threshold(level, total)+r[level-1].of(total)/8 {
		return level - 1
	}
	return level
}

// Rest returns the free space and the total space, both without the reserves.
func (r Reserves) Rest(free, total int64) (rest, all int64) {
	n := r.threshold(LevelWarn, total)
	return max(0, free-n), max(0, total-n)
}

// FetchObstacle tells why this node must not fetch, empty if it may. A designated node may fetch longer, because it has
// to catch up.
func (f *State) FetchObstacle(designated bool) string {
	switch {
	case f.Level >= LevelEmergency, f.Level >= LevelFetch && !designated:
		return fmt.Sprintf("less than %d bytes are free", f.Below)
	case f.Emergency && !designated:
		return "the emergency limit is reached"
	}
	return ""
}

// snapshotMargin is the distance that snapshots keep from an emergency-limit. Emergency mode ends one percent above the
// limit.
const snapshotMargin = 2 // percent

// SnapshotReserve returns how many bytes snapshots have to leave free in a file system of that size.
//
// Beside the logs they can cause LevelWarn, at which old logs are deleted, but no higher level. They also must not cause
// emergency mode by an emergency-limit, nor keep a resource in it. Elsewhere they leave the reserve of the last level.
func (w *Watch) SnapshotReserve(total int64, hasLogs bool) int64 {
	if !hasLogs {
		return w.reserves.threshold(LevelEmergency, total)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	reserve, warn := w.reserves.threshold(LevelPurge, total), w.reserves.threshold(LevelWarn, total)
	for _, r := range w.resources {
		if r.emergency {
			reserve = max(reserve, warn+w.reserves[LevelWarn-1].of(total)/8)
		}
		if r.limit > 0 {
			reserve = max(reserve, warn+max(0, total-warn)/100*(r.limit+snapshotMargin))
		}
	}
	return reserve
}
