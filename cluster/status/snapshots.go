package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/schema"
)

// SnapshotReport is one snapshot as its host has published it. Texts are empty if there is no such thing.
type SnapshotReport struct {
	Resource  string  `json:"resource"`
	Host      string  `json:"host"`
	Name      string  `json:"name"`
	State     string  `json:"state"` // ready, detached, ended, or unknown while the host is silent
	Position  string  `json:"position"`
	Time      float64 `json:"time_seconds"` // since 1970, by the clock of the host
	Age       float64 `json:"age_seconds"`
	SizeBytes int64   `json:"size_bytes"`
	UsedBytes int64   `json:"used_bytes"`
	Writable  bool    `json:"writable"`
	Temporary bool    `json:"temporary"`
	Device    string  `json:"block_device"`
	Socket    string  `json:"nbd_socket"`
	URI       string  `json:"uri"`
	Users     string  `json:"users"`
	EndCause  string  `json:"end_cause"`
	Problem   string  `json:"problem"` // why it has ended, or lacks its socket or its block device

	// Volumes are the further volumes. Size, device, socket and URI above are those of the first one.
	Volumes []SnapshotVolumeReport `json:"volumes,omitempty"`

	Exact time.Time `json:"-"` // Time without rounding
}

// Snapshots returns the snapshots of the resource on these hosts, those of each host by age.
func (c *Context) Snapshots(hosts ...string) []SnapshotReport {
	list := []SnapshotReport{}
	for _, host := range hosts {
		first := len(list)
		for at := range schema.Snapshot.In(c.Tree.List(schema.StatusDir.Of(c.Resource(), host).Path)) {
			link := schema.Snapshot.Of(c.Resource(), host, at.Key)
			if s, ok := link.Lookup(c.Tree); ok {
				list = append(list, c.snapshotReport(host, at.Key, link.Path, s))
			}
		}
		slices.SortStableFunc(list[first:], func(a, b SnapshotReport) int { return cmp.Compare(a.Time, b.Time) })
	}
	return list
}

func (c *Context) snapshotReport(host, name, link string, s schema.SnapshotState) SnapshotReport {
	r := SnapshotReport{
		Resource: c.Res, Host: host, Name: name, State: "ready", Position: s.At, Time: float64(s.Time/1e6) / 1000,
		Age:       *secondsOf(c.Since(s.Time, link)),
		SizeBytes: s.Size, UsedBytes: s.Bytes, Writable: s.Writable, Temporary: s.Temporary, Exact: s.Time.Time(),
	}
	switch {
	case s.Ended != "":
		r.State, r.EndCause, r.Problem = "ended", s.Ended, s.Why
	case s.Detached:
		r.State = "detached"
	case c.Silent(host):
		r.State = "unknown"
	default:
		r.Device, r.Socket, r.Users, r.Problem = s.Device, s.Socket, s.Users, s.Problem
	}
	r.URI, r.Volumes = c.snapshotURI(schema.SnapshotPart{Snapshot: name}, r.Socket), c.snapshotVolumes(r)
	return r
}

// RehearsalReport is the last rehearsal on one member.
type RehearsalReport struct {
	Host     string  `json:"host"`
	Passed   bool    `json:"passed"`
	ExitCode int     `json:"exit_code"`
	Age      float64 `json:"age_seconds"` // since its end
	Duration float64 `json:"duration_seconds"`
	Position string  `json:"position"`
}

// String returns the rehearsal in words: "yesterday on hostb, passed, 14 s".
func (r RehearsalReport) String() string {
	verdict := "passed"
	if !r.Passed {
		verdict = "failed"
	}
	return fmt.Sprintf("%s on %s, %s, %s", agoText(r.Age), r.Host, verdict, SpanText(r.Duration))
}

// agoText returns how long ago something was, in the largest unit.
func agoText(seconds float64) string {
	const minute, hour, day = 60, 3600, 86400
	switch n := int64(seconds); {
	case n < 2*minute:
		return "just now"
	case n < 2*hour:
		return fmt.Sprintf("%d minutes ago", n/minute)
	case n < day:
		return fmt.Sprintf("%d hours ago", n/hour)
	case n < 2*day:
		return "yesterday"
	default:
		return fmt.Sprintf("%d days ago", n/day)
	}
}

// rehearsals returns the last rehearsal of each member that had one, the newest first.
func (c *Context) rehearsals(members []string) []RehearsalReport {
	list := []RehearsalReport{}
	for _, host := range members {
		link := schema.Rehearsed.Of(c.Resource(), host)
		if r, ok := link.Lookup(c.Tree); ok {
			list = append(list, RehearsalReport{
				Host: host, Passed: r.Code == 0, ExitCode: r.Code, Age: *secondsOf(c.Since(r.Time, link.Path)),
				Duration: *secondsOf(r.Took), Position: r.At.String(),
			})
		}
	}
	slices.SortStableFunc(list, func(a, b RehearsalReport) int { return cmp.Compare(a.Age, b.Age) })
	return list
}

// SnapshotLines returns the last rehearsal of the resource, and the snapshots and the past of each member in words.
func (r ResourceSummary) SnapshotLines() (lines []string) {
	if len(r.Rehearsals) > 0 {
		lines = append(lines, "last rehearsed: "+r.Rehearsals[0].String())
	}
	for _, m := range r.Members {
		count, used := 0, int64(0)
		for _, s := range r.Snapshots {
			if s.Host == m.Host && s.EndCause == "" {
				count, used = count+1, used+s.UsedBytes
			}
		}
		if count > 0 {
			lines = append(lines, fmt.Sprintf("snapshots: %d on %s, %s", count, m.Host, SizeText(used)))
		}
	}
	for _, t := range r.Timelines {
		lines = append(lines, "past: "+t.String())
	}
	return lines
}

// snapshots reports snapshots that have ended or cannot be used, and failed rehearsals. It leaves out silent members,
// on which no command helps.
func (x *finder) snapshots() {
	for _, host := range x.r.Members {
		var ended []SnapshotReport
		var names []string
		lacking := false
		for _, s := range x.r.Snapshots {
			switch {
			case s.Host != host || s.Temporary || x.c.Silent(host):
			case s.EndCause != "":
				ended, names = append(ended, s), append(names, s.Name)
			case s.Problem != "" && !lacking:
				lacking = true
				x.add("snapshot-not-exported", schema.Snapshot.Of(x.res(), host, s.Name).Path, "member", host,
					"name", s.Name, "cause", s.Problem)
			}
		}
		if len(ended) > 0 {
			last, others := ended[len(ended)-1], ""
			if len(ended) > 1 {
				others = fmt.Sprintf(". Older ones that have ended: %d", len(ended)-1)
			}
			x.add("snapshot-ended", schema.Snapshot.Of(x.res(), host, last.Name).Path,
				"member", host, "name", last.Name, "cause", last.Problem, "others", others, "names", strings.Join(names, " "))
		}
	}
	for _, r := range x.r.Rehearsals {
		if !r.Passed && !x.c.Silent(r.Host) {
			x.add("rehearsal-failed", schema.Rehearsed.Of(x.res(), r.Host).Path, "member", r.Host,
				"code", strconv.Itoa(r.ExitCode), "took", SpanText(r.Duration))
		}
	}
}
