package status

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/drill"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
)

// SnapshotReport is one snapshot as its host has published it. Texts are empty if there is no such thing.
type SnapshotReport struct {
	Resource  string  `json:"resource"`
	Host      string  `json:"host"`
	Name      string  `json:"name"`
	State     string  `json:"state"` // ready, detached, ended, or unknown while the host is unreachable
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
		for at := range schema.Snapshot.Row.In(c.Tree.List(schema.StatusDir.Of(c.Resource(), host).Path)) {
			link := schema.Snapshot.Of(c.Resource(), host, at.Key)
			if s, ok := link.Lookup(c.Tree); ok {
				list = append(list, snapshotReport(c, host, at.Key, link.Path, s))
			}
		}
		slices.SortStableFunc(list[first:], func(a, b SnapshotReport) int { return cmp.Compare(a.Time, b.Time) })
	}
	return list
}

func snapshotReport(c *Context, host, name, link string, s schema.SnapshotState) SnapshotReport {
	r := SnapshotReport{
		Resource: string(c.Resource()), Host: host, Name: name, State: "ready", Position: s.At, Time: float64(s.Time/1e6) / 1000,
		Age:       *wording.Seconds(c.Since(s.Time, link)),
		SizeBytes: s.Size, UsedBytes: s.Bytes, Writable: s.Writable, Temporary: s.Temporary, Exact: s.Time.Time(),
	}
	switch {
	case s.Ended != "":
		r.State = "ended"
		r.EndCause = s.Ended
		r.Problem = s.Why
	case s.Detached:
		r.State = "detached"
	case c.Silent(host):
		r.State = "unknown"
	default:
		r.Device = s.Device
		r.Socket = s.Socket
		r.Users = s.Users
		r.Problem = s.Problem
	}
	r.URI = snapshotURI(c, schema.SnapshotPart{Snapshot: name}, r.Socket)
	r.Volumes = snapshotVolumes(c, r)
	return r
}

// RehearsalReport is the last failover test on one member.
type RehearsalReport struct {
	Host     string  `json:"host"`
	Passed   bool    `json:"passed"`
	ExitCode int     `json:"exit_code"`
	Age      float64 `json:"age_seconds"` // since its end
	Duration float64 `json:"duration_seconds"`
	Position string  `json:"position"`
}

// String returns the failover test in words: "yesterday on hostb, passed, 14 s".
func (r RehearsalReport) String() string {
	verdict := "passed"
	if !r.Passed {
		verdict = "failed"
	}
	return fmt.Sprintf("%s on %s, %s, %s", agoText(r.Age), r.Host, verdict, wording.SpanText(r.Duration))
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

// rehearsals returns the last failover test of each member that had one, the newest first.
func rehearsals(c *Context, members []string) []RehearsalReport {
	list := []RehearsalReport{}
	for _, host := range members {
		link := schema.Rehearsed.Of(c.Resource(), host)
		if r, ok := link.Lookup(c.Tree); ok {
			list = append(list, RehearsalReport{
				Host: host, Passed: r.Code == 0, ExitCode: r.Code, Age: *wording.Seconds(c.Since(r.Time, link.Path)),
				Duration: *wording.Seconds(r.Took), Position: r.At.String(),
			})
		}
	}
	slices.SortStableFunc(list, func(a, b RehearsalReport) int { return cmp.Compare(a.Age, b.Age) })
	return list
}

// findSnapshots reports snapshots that have ended or cannot be used, and failed failover tests. It leaves out
// unreachable members, on which no command helps.
func findSnapshots(x *finder, snapshots []SnapshotReport, drills []RehearsalReport) {
	for _, host := range x.Members {
		var ended []SnapshotReport
		var names []string
		lacking := false
		for _, s := range snapshots {
			switch {
			case s.Host != host || s.Temporary || x.Silent(host):
			case s.EndCause != "":
				ended, names = append(ended, s), append(names, s.Name)
			case s.Problem != "" && !lacking:
				lacking = true
				x.Add(condSnapshotNotExported, schema.Snapshot.Of(x.Res, host, s.Name).Path, "member", host,
					"name", s.Name, "cause", s.Problem)
			}
		}
		if len(ended) > 0 {
			last, others := ended[len(ended)-1], ""
			if len(ended) > 1 {
				others = fmt.Sprintf(". Older snapshots that are unusable, too: %d", len(ended)-1)
			}
			x.Add(condSnapshotEnded, schema.Snapshot.Of(x.Res, host, last.Name).Path,
				"member", host, "name", last.Name, "cause", last.Problem, "others", others, "names", input.ShellWords(names...))
		}
	}
	for _, r := range drills {
		switch failure := drill.FailureOf(x.Tree, x.Res, r.Host); {
		case r.Passed || x.Silent(r.Host):
		case failure != "":
			findFailedDrill(x, r.Host, failure)
		default:
			x.Add(condRehearsalFailed, schema.Rehearsed.Of(x.Res, r.Host).Path, "member", r.Host,
				"code", strconv.Itoa(r.ExitCode), "took", wording.SpanText(r.Duration))
		}
	}
}

// SnapshotVolumeReport is a further volume of a snapshot. The texts are as in SnapshotReport.
type SnapshotVolumeReport struct {
	Name      string `json:"name"`
	SizeBytes int64  `json:"size_bytes"`
	Device    string `json:"block_device"`
	Socket    string `json:"nbd_socket"`
	URI       string `json:"uri"`
	Users     string `json:"users"`
	Problem   string `json:"problem"`
}

// snapshotVolumes returns the further volumes of a snapshot, in the order in which they were added.
func snapshotVolumes(c *Context, s SnapshotReport) (list []SnapshotVolumeReport) {
	starts := make(map[string]int64)
	for at := range schema.SnapshotVolume.Row.In(c.Tree.List(schema.StatusDir.Of(c.Resource(), s.Host).Path)) {
		part := schema.SnapshotPartOf(at.Key)
		if part.Snapshot != s.Name || s.EndCause != "" {
			continue
		}
		v, ok := schema.SnapshotVolume.Of(c.Resource(), s.Host, at.Key).Lookup(c.Tree)
		if !ok {
			continue
		}
		r := SnapshotVolumeReport{Name: part.Volume, SizeBytes: v.Size}
		if s.State == "ready" {
			r.Device = v.Device
			r.Socket = v.Socket
			r.URI = snapshotURI(c, part, v.Socket)
			r.Users = v.Users
			r.Problem = v.Problem
		}
		list = append(list, r)
		starts[r.Name] = v.Start
	}
	slices.SortFunc(list, func(a, b SnapshotVolumeReport) int { return cmp.Compare(starts[a.Name], starts[b.Name]) })
	return list
}

// snapshotURI returns the NBD URI of a volume of a snapshot; "" if it has no socket.
func snapshotURI(c *Context, p schema.SnapshotPart, socket string) string {
	if socket == "" {
		return ""
	}
	path := strings.NewReplacer("%2F", "/", "%40", "@", "+", "%20").Replace(url.QueryEscape(socket))
	return "nbd+unix:///" + volume.DeviceName(c.Resource(), p.Volume) + "@" + p.Snapshot + "?socket=" + path
}
