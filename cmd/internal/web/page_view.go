package web

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/redact"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// badge is a state, shown as a colour and a sign.
type badge string

const (
	fine     badge = "fine"
	busy     badge = "busy"   // the initial sync or a resync
	absent   badge = "absent" // not set up; it has no rank
	unknown  badge = "unknown"
	warning  badge = "warning"
	degraded badge = "degraded" // of a resource that runs, but lacks a copy
	critical badge = "critical"
	down     badge = "down" // of a resource that no node serves
)

// ranks orders the badges, the worst last.
var ranks = []badge{fine, busy, unknown, warning, degraded, critical, down}

// worst returns the worse of two badges. A missing badge counts as fine.
func worst(a, b badge) badge { return ranks[max(0, slices.Index(ranks, a), slices.Index(ranks, b))] }

// badgeOf translates the level of a summary.
func badgeOf(level string) badge {
	switch level {
	case status.Info.String():
		return fine
	case status.Warning.String():
		return warning
	}
	return critical
}

// rowID is the prefix of the ids of rows. The number of the row follows, because a name may not be a valid id.
const rowID = "row-"

// view is the content of the page: texts only, all of them printable.
type view struct {
	Node     string // the node on which marsd runs
	Resource string // the only one that is shown; empty: the cluster
	Live     string // address of the updates
	Badge    badge
	Headline string
	Subtitle string
	Clock    string

	Problems []problem
	More     []problem // folded up, so that the resources stay in sight
	Notes    []string
	Sites    []site
	Risks    []riskChart
	Charts   []chart
	Events   []event
	NoEvents string      // why there are none
	Replicas []replica   // of the only resource
	Volumes  []volumeRow // of the only resource
	Verified *verified   // of the only resource
	Past     *pitr       // of the only resource

	Resources *table
	Verdict   string   // the resources, counted by their safety
	Upper     []*table // above the nodes
	Lower     []*table // below the nodes

	id    string                 // tells this view from all others, also from those of an earlier marsd
	parts func() ([]part, error) // result of render, made once for all clients
}

// problem is a problem with its effect and the action that fixes it.
type problem struct {
	Badge                           badge
	Resources                       string
	Text, Effect, Action, On, Since string
	All                             []resourceLink // its resources, if Resources does not name all
	Parts                           []problem      // those that one unreachable node causes
	Incident                        bool           // its parts are folded up
	Loss                            string
}

// resourceLink leads to the page of a resource. Link is not changed to be printable.
type resourceLink struct{ Name, Link string }

// replica is a member of a resource.
type replica struct {
	Host    string
	Primary bool
	Badge   badge
	State   string
	Percent int // progress of the initial sync or a resync; -1: there is none
	Rates   string
}

// known reports whether the resource exists.
func (v *view) known() bool { return len(v.Resources.Rows) > 0 }

// maxOpenProblems is the number of problems that are shown unfolded.
const maxOpenProblems = 6

func newView(node, resource string, sum *status.Summary, t *trend.Trend, now time.Time) *view {
	t.Date(sum.Problems, now)
	v := &view{Node: status.Printable(node), Resource: status.Printable(resource), Live: "live",
		Badge: badgeOf(sum.Level), Clock: now.Format("15:04:05 MST")}
	if resource != "" {
		v.Live += "?resource=" + url.QueryEscape(resource)
	}
	m := newBadges(sum.Problems)
	for _, p := range sum.Fold() {
		shown := newProblem(p.Problem, p.Parts...)
		if p.Incident != nil {
			shown.Incident, shown.Loss = true, status.Printable(p.Incident.Loss)
		}
		v.Problems = append(v.Problems, shown)
	}
	v.Notes = lists.Map(sum.Notes, status.Printable)
	if n := len(v.Problems); n > maxOpenProblems+1 {
		v.Problems, v.More = v.Problems[:maxOpenProblems], v.Problems[maxOpenProblems:]
	}
	sum = withoutFormerMembers(sum, node)
	v.Resources, v.Verdict = resourceTable(sum, m), verdict(sum)
	shared := []*table{policyTable(sum), voterTable(sum.Voters), backupTable(sum, m), deviceTable(sum), snapshotTable(sum), drillTable(sum)}
	if resource == "" {
		v.Upper = []*table{lastCopyTable(sum), serviceTable(sum), failoverTable(sum), operationTable(sum), forecastTable(sum)}
		v.Lower = append([]*table{poolTable(sum)}, shared...)
	} else if v.known() {
		v.Upper = []*table{factTable(sum.Resources[0].Safety), serviceTable(sum), failoverTable(sum), operationTable(sum), forecastTable(sum)}
		v.Lower = append(shared, keptTable(sum, sum.Resources[0]))
		v.Volumes = newVolumeRows(sum.Resources[0].Volumes)
		v.Verified = newVerified(sum.Resources[0].Verify)
		for _, member := range sum.Resources[0].Members {
			v.Replicas = append(v.Replicas, newReplica(sum.Resources[0], member, m))
		}
	}
	v.Sites = sitesOf(sum, m, resource == "")
	v.headline(sum)
	v.id, v.parts = rand.Text(), sync.OnceValues(v.render)
	return v
}

// withoutFormerMembers returns a summary in which node is the only member of the deleted resources that it protects.
func withoutFormerMembers(sum *status.Summary, node string) *status.Summary {
	out := *sum
	out.Resources = slices.Clone(sum.Resources)
	for i := range out.Resources {
		if r := &out.Resources[i]; slices.Contains(sum.LastCopies[node], r.Resource) {
			r.Members = lists.Filter(r.Members, func(m status.MemberSummary) bool { return m.Host == node })
			r.Snapshots = lists.Filter(r.Snapshots, func(s status.SnapshotReport) bool { return s.Host == node })
			r.Timelines = lists.Filter(r.Timelines, func(t status.TimelineReport) bool { return t.Host == node })
			r.Volumes = lists.Filter(r.Volumes, func(v status.VolumeReport) bool { return v.Host == node })
			r.Operations = nil
			r.Openings = nil
			r.AutoFailover = nil
		}
	}
	return &out
}

func (v *view) headline(sum *status.Summary) {
	problems := lists.Filter(slices.Concat(v.Problems, v.More), func(p problem) bool { return p.Badge != fine })
	switch n := len(problems); {
	case len(sum.Nodes) == 0:
		v.Headline, v.Badge = "No cluster yet", warning
	case v.Resource != "" && !v.known():
		v.Headline, v.Badge = "This resource does not exist any more", warning
	case n == 0:
		v.Headline = "No problems"
		if slices.ContainsFunc(sum.Nodes, func(n status.NodeSummary) bool { return n.State != "alive" && !n.Drained }) {
			v.Headline, v.Badge = "No known problems", unknown
		}
	default:
		v.Headline = plural(n, "problem")
	}
	v.Subtitle = plural(len(sum.Resources), "resource") + " on " + plural(len(sum.Nodes), "node")
	if v.Resource != "" && v.known() {
		v.Subtitle = wording.SizeText(sum.Resources[0].SizeBytes)
	}
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// badges has the worst badge of each member, by resource and host. Problems of a whole node have no resource.
type badges map[trend.Series]badge

func newBadges(problems []status.Problem) badges {
	m := make(badges)
	for _, p := range problems {
		about := p.Resources
		if len(about) == 0 {
			about = []string{""}
		}
		for _, res := range about {
			s := trend.Series{Resource: res, Host: p.Host}
			m[s] = worst(m[s], badgeOf(p.Level))
		}
	}
	return m
}

func (m badges) of(resource, host string) badge {
	return cmp.Or(m[trend.Series{Resource: resource, Host: host}], fine)
}

// maxNames limits the resources that a problem or event names.
const maxNames = 3

func names(list []string) string {
	rest := ""
	if len(list) > maxNames+1 {
		rest = fmt.Sprintf(" and %d more", len(list)-maxNames)
		list = list[:maxNames]
	}
	return status.Printable(strings.Join(list, ", ")) + rest
}

// newProblem leaves out the output of programs, because the page has no password.
func newProblem(p status.Problem, parts ...status.Problem) problem {
	out := problem{Badge: badgeOf(p.Level), Resources: names(p.Resources), Text: status.Printable(redact.Public(p.Text)),
		Effect: status.Printable(p.Effect), On: status.Printable(p.On)}
	out.Action = status.Printable(p.Command)
	if len(p.Resources) > 1 && hasWord(p.Text, p.Resources[0]) && len(parts) == 0 {
		out.Text = "for example, " + out.Text
	}
	for _, x := range parts {
		part := newProblem(x)
		if part.All != nil {
			part.Resources = plural(len(part.All), "resource")
		}
		out.Parts = append(out.Parts, part)
	}
	if len(p.Resources) > maxNames+1 {
		out.All = lists.Map(p.Resources, func(res string) resourceLink { return resourceLink{status.Printable(res), res} })
	}
	if p.Since != nil {
		out.Since = wording.AgeText(*p.Since)
	}
	return out
}

func hasWord(text, word string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,.:;()/@", r) }), word)
}

func rateText(n int64) string {
	if n <= 0 {
		return ""
	}
	return wording.SizeText(n) + "/s"
}

// newReplica describes a member in a few words.
func newReplica(r status.ResourceSummary, member status.MemberSummary, m badges) replica {
	out := replica{Host: status.Printable(member.Host), Primary: member.Primary, Badge: m.of(r.Resource, member.Host), Percent: -1}
	st := member.State
	switch {
	case member.NewsAge == nil:
		out.State, out.Badge = "never seen", worst(out.Badge, warning)
		return out
	case member.Silent || st == nil:
		out.State, out.Badge = "unreachable for "+wording.AgeText(*member.NewsAge), worst(out.Badge, warning)
		return out
	}
	var rates []string
	for _, x := range []struct {
		what string
		rate int64
	}{{"writes", st.WriteRate}, {"fetches", st.FetchRate}, {"replays", st.ReplayRate}, {"syncs", st.Sync.Rate}} {
		if x.rate > 0 {
			rates = append(rates, x.what+" "+rateText(x.rate))
		}
	}
	out.Rates = strings.Join(rates, ", ")
	out.State = stateText(member)
	switch {
	case slices.Contains(r.Split, member.Host):
		out.State, out.Badge = splitBrain, critical
	case st.Syncs():
		out.Percent, out.Badge = int(100*st.Sync.Progress()), worst(out.Badge, busy)
	case out.State == upToDate && out.Badge != fine:
		out.State = upToDateWithProblem
	}
	return out
}

const (
	upToDate            = "up to date"
	upToDateWithProblem = "up to date, but has a problem"
	splitBrain          = "split brain"
)

// stateText describes a reachable member. Usual states are left out.
func stateText(m status.MemberSummary) string {
	st := m.State
	var words []string
	switch {
	case st.Syncs() && st.Lacks != "":
		return "copies " + status.Printable(st.Lacks) + ", " + wording.SizeText(st.Sync.Rest) + " left"
	case st.Syncs():
		words = append(words, fmt.Sprintf("syncing %.0f %%", 100*st.Sync.Progress()))
		if st.Sync.Remaining != nil {
			words = append(words, wording.AgeText(*st.Sync.Remaining)+" left")
		}
		return strings.Join(words, ", ")
	case plainState(st.ReplicationState) != "":
		words = append(words, plainState(st.ReplicationState))
	case plainState(st.DiskState) != "":
		words = append(words, plainState(st.DiskState))
	}
	if st.Lacks != "" {
		words = append(words, "lacks "+status.Printable(st.Lacks))
	}
	if m.Rest != nil && *m.Rest > 0 {
		behind := wording.SizeText(*m.Rest)
		if m.Lag != nil && *m.Lag >= 0.1 {
			behind = wording.AgeText(*m.Lag)
		}
		words = append(words, behind+" behind")
	} else if m.Lag != nil && *m.Lag > 0 { // it lacks writes that are in no log
		words = append(words, wording.AgeText(*m.Lag)+" behind")
	}
	if st.ReplayDelay > 0 && m.Rest != nil && *m.Rest > 0 {
		words = append(words, "delayed by "+spanText(st.ReplayDelay))
	}
	if len(words) == 0 {
		return upToDate
	}
	return strings.Join(words, ", ")
}

// plainStates translates the words of `marsadm view` for newcomers. Usual states have no text.
var plainStates = map[string]string{
	"Replaying": "", "Replicating": "", "UpToDate": "", "OutDated": "", "WriteBack": "", "Partial": "",
	"Recovery": "replays its log", "InConsistent": "not consistent", "NoAttach": "not attached",
	"NotPresent": "no disk", "OtherDisk": "other disk", "Differs": "differs",
	"PausedSync": "sync paused", "PausedFetch": "fetch paused", "PausedReplay": "replay paused",
	"NotStarted": "detached", "Detached": "detached",
	"NotYetPrimary": "not primary yet", "NoPrimaryDesignated": "no primary", "NoSuchPrimary": "no primary",
	"PrimaryUnreachable": "no connection to the primary",
	"BehindHole":         "needs a resync", "Orphan": "orphan", "EmergencyMode": "emergency mode", "Syncing": "syncing",
	"ModuleNotLoaded": "marsd stopped",
	"UnResponsive":    "unresponsive", "DefectiveLog": "damaged log", "IncompleteLog": "incomplete log", "MissingLog": "missing log",
}

func plainState(word string) string {
	first, _, _ := strings.Cut(word, "[")
	if text, ok := plainStates[first]; ok {
		return text
	}
	return status.Printable(word)
}

// volumeRow is a volume of the only resource on one member.
type volumeRow struct {
	Name, Size, Host, Disk, State string
	Badge                         badge
}

var volumeBadges = map[string]badge{
	status.VolumeConsistent: fine, status.VolumeCopying: busy, status.VolumeWaiting: warning, status.VolumeNoDisk: warning,
	status.VolumeUnusableDisk: critical, status.VolumeDiffers: critical,
}

func newVolumeRows(list []status.VolumeReport) (rows []volumeRow) {
	for _, v := range list {
		rows = append(rows, volumeRow{Name: status.Printable(v.DeviceName), Size: wording.SizeText(v.SizeBytes),
			Host: status.Printable(v.Host),
			Disk: status.Printable(v.Disk), State: status.Printable(v.StateText()), Badge: volumeBadges[v.State]})
	}
	return rows
}
