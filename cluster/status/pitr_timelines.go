package status

import (
	"cmp"
	"fmt"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
)

// TimelineReport is the recovery window that one member keeps, as it has published it. Ages are null while the timeline
// is empty.
type TimelineReport struct {
	Host      string   `json:"host"`
	Keep      int64    `json:"keep_seconds"`
	Daily     int      `json:"daily_days"`
	MaxSize   int64    `json:"max_size_bytes"`     // 0: no limit
	OldestAge *float64 `json:"oldest_age_seconds"` // of the oldest base snapshot or restore point
	ExactAge  *float64 `json:"exact_age_seconds"`  // since then it has every position
	Growing   bool     `json:"growing"`            // new writes extend it
	UsedBytes int64    `json:"used_bytes"`
	Short     string   `json:"short_cause"`         // why it is shorter than wanted; empty if it is not
	Problem   string   `json:"problem"`             // ... in words
	Protected bool     `json:"protected,omitempty"` // no request of another node deletes it
}

// Timelines returns the recovery window of those of the hosts that have retention.
func (c *Context) Timelines(hosts ...string) (list []TimelineReport) {
	for _, host := range hosts {
		link := schema.Retained.Of(c.Resource(), host)
		s, ok := link.Lookup(c.Tree)
		if !ok {
			continue
		}
		r := TimelineReport{Host: host, Keep: s.Keep, Daily: s.Daily, MaxSize: s.MaxSize, Growing: s.Growing,
			UsedBytes: s.Bytes, Short: s.Short, Problem: s.Why, Protected: schema.Protected.Of(c.Resource(), host).Get(c.Tree)}
		if s.From != 0 {
			r.OldestAge, r.ExactAge = wording.Seconds(c.Since(s.Oldest, link.Path)), wording.Seconds(c.Since(s.From, link.Path))
		}
		if s.From == s.Oldest {
			r.OldestAge = r.ExactAge
		}
		list = append(list, r)
	}
	return list
}

// String returns the timeline in words: "on hostb, any point in the last 3:00:00, 1.2 GiB".
func (r TimelineReport) String() string {
	return fmt.Sprintf("on %s, %s, %s", r.Host, r.reach(), wording.SizeText(r.UsedBytes))
}

// reach returns in words how far the timeline reaches.
func (r TimelineReport) reach() string {
	switch {
	case r.ExactAge == nil:
		return "nothing yet"
	case !r.Growing:
		return "recovery points of the last " + wording.SpanText(*r.OldestAge) + ", now interrupted"
	case *r.OldestAge > *r.ExactAge:
		return fmt.Sprintf("recovery points of the last %s, without a gap for %s", wording.SpanText(*r.OldestAge), wording.SpanText(*r.ExactAge))
	}
	return "any point in the last " + wording.SpanText(*r.ExactAge)
}

// Wanted returns the retention in words.
func (r TimelineReport) Wanted() string {
	text := "any point in the last " + input.FormatSpan(time.Duration(r.Keep)*time.Second)
	if r.Daily > 0 {
		text += fmt.Sprintf(", %d daily recovery points", r.Daily)
	}
	if r.MaxSize > 0 {
		text += ", in at most " + wording.SizeText(r.MaxSize)
	}
	if r.Protected {
		text += ", protected"
	}
	return text
}

// findTimelines reports timelines that are too short or lack restore points, and rollbacks. It leaves out unreachable
// members, on which no command helps.
func findTimelines(x *finder, timelines []TimelineReport) {
	for _, t := range timelines {
		if t.Short == "" || x.Silent(t.Host) {
			continue
		}
		condition := condRetentionDamaged
		if cause := snapshot.Cause(t.Short); cause == snapshot.BySpace || cause == snapshot.ByMaxSize || cause == snapshot.ByLimit {
			condition = condRetentionShort
		} else if t.Short == string(timeline.HoleNoDirectory) {
			condition = condSnapshotDirMissing
		}
		x.Add(condition, schema.Retained.Of(x.Res, t.Host).Path, "member", t.Host, "cause", t.Problem,
			"wanted", input.FormatSpan(time.Duration(t.Keep)*time.Second), "range", "the window covers "+t.reach())
	}
	for _, host := range x.Members {
		findUnkeptRestorePoints(x, host)
		link := schema.Rewinding.Of(x.Res, host)
		switch s := link.Get(x.Tree); {
		case s.Phase == "" || x.Silent(host):
		case s.Phase == schema.RewindRunning:
			x.Add(CondRewindRunning, link.Path, "member", host, "does", "is rolling the device back", "progress", s.Text)
		case s.Phase == schema.RewindUndoing:
			x.Add(CondRewindRunning, link.Path, "member", host, "does", "is undoing an interrupted rollback", "progress", s.Text)
		case s.Phase == schema.RewindStuck && !rewindGoesOn(x):
			x.Add(condRewindStuck, link.Path, "member", host, "cause", s.Text, "primary", cmp.Or(x.Designated(), host))
		}
	}
}

func findUnkeptRestorePoints(x *finder, host string) {
	link := schema.Retained.Of(x.Res, host)
	u, others := link.Get(x.Tree).Unkept, ""
	if u.Count > 1 {
		others = fmt.Sprintf(" and %d more", u.Count-1)
	}
	if u.Count > 0 && !x.Silent(host) {
		x.Add(condMarkNotKept, link.Path, "member", host, "name", u.Name, "others", others, "cause", u.Why)
	}
}

// rewindGoesOn reports whether the primary completes or undoes a rollback.
func rewindGoesOn(x *finder) bool {
	p := x.Designated()
	phase := schema.Rewinding.Of(x.Res, p).Get(x.Tree).Phase
	return p != "" && !x.Silent(p) && (phase == schema.RewindRunning || phase == schema.RewindUndoing)
}
