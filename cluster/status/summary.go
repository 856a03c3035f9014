package status

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/failover"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// Summary is the state of the whole cluster as seen by one node: `marsadm status --json`.
type Summary struct {
	Level     string            `json:"level"` // level of the worst problem; OK if there is none
	Problems  []Problem         `json:"problems"`
	Incidents []Incident        `json:"incidents,omitempty"` // only in a summary of all resources
	Nodes     []NodeSummary     `json:"nodes"`
	Pools     []PoolReport      `json:"pools,omitempty"`
	Voters    *VotersReport     `json:"voters,omitempty"`
	Resources []ResourceSummary `json:"resources"`
	Notes     []string          `json:"notes,omitempty"` // about the rights of nodes, missing users and saturated networks; they are no problems

	UnmetWishes []WishReport `json:"unmet_wishes,omitempty"` // all other keys of cluster.yaml are satisfied

	BackupNodes map[string][]string `json:"backup_nodes,omitempty"` // by node: the resources that it may store
	LastCopies  map[string][]string `json:"last_copies,omitempty"`  // by node: the deleted resources that it protects
}

// Problem is a finding that needs attention. A problem that several resources have in common is listed once.
// If several nodes have to act, it is listed for each of them.
type Problem struct {
	Level     string   `json:"level"`
	Condition string   `json:"condition"` // name of the condition in docs/reference/CONDITIONS.md
	Host      string   `json:"host"`      // the host that has the problem
	Resources []string `json:"resources"` // empty: it concerns the whole node
	Text      string   `json:"text"`      // text for the first resource
	Effect    string   `json:"effect"`
	Action    string   `json:"action"`      // a command, with the first resource
	Command   string   `json:"command"`     // the action for all resources
	On        string   `json:"action_host"` // the one node to type it on; empty without an action
	Link      string   `json:"link"`
	Since     *float64 `json:"since_seconds"` // null: unknown

	SilentNode string `json:"silent_node,omitempty"` // the node whose silence is the cause
}

// NodeSummary is one node of the cluster.
type NodeSummary struct {
	Host       string   `json:"host"`
	Address    string   `json:"address"`
	State      string   `json:"state"` // alive, silent, stopped or unknown
	NewsAge    *float64 `json:"news_age_seconds"`
	Primary    int      `json:"primary_resources"`
	Resources  int      `json:"resources"`        // resources with a disk there
	RestSpace  *int64   `json:"rest_space_bytes"` // free space for logs, without the reserves of marsd
	TotalSpace *int64   `json:"total_space_bytes"`
	Emergency  int64    `json:"emergency_level"`
	Version    *string  `json:"version"`              // of marsd; "older" for releases that do not publish it
	SentBytes  int64    `json:"sent_bytes,omitempty"` // of logs and syncs since marsd started
	LineBytes  int64    `json:"line_bytes,omitempty"` // the same after compression
	Drained    bool     `json:"drained,omitempty"`

	spaceBound string
}

// ResourceSummary is one resource with all its members.
type ResourceSummary struct {
	Resource  string          `json:"resource"`
	Level     string          `json:"level"`
	SizeBytes int64           `json:"size_bytes"`
	Primary   *string         `json:"designated_primary"`
	Members   []MemberSummary `json:"members"`     // primaries first
	Split     []string        `json:"split_brain"` // the writer of the primary's side, and all members of other sides
	Safety    Safety          `json:"safety"`

	Volumes    []VolumeReport       `json:"volumes,omitempty"` // on all members that are reachable; missing if there is only one
	Snapshots  []SnapshotReport     `json:"snapshots"`
	KeptStates []KeptStateReport    `json:"kept_states,omitempty"` // of the members that are copied again
	Rehearsals []RehearsalReport    `json:"rehearsals"`            // the last one of each member, the newest first
	Timelines  []TimelineReport     `json:"timelines,omitempty"`   // of the members with retention
	Archives   []ArchiveReport      `json:"archives,omitempty"`
	Openings   []OpeningReport      `json:"openings,omitempty"`
	Checksums  []ChecksumReport     `json:"checksums,omitempty"`  // of the consistent copies
	Verify     *schema.VerifyReport `json:"verify,omitempty"`     // missing before the first verify
	Operations []OperationReport    `json:"operations,omitempty"` // the operations that have begun and not ended
	Copies     *CopiesReport        `json:"copies,omitempty"`     // missing if no number was asked for

	AutoFailover *AutoFailoverReport `json:"auto_failover,omitempty"` // missing while it is off
	Forecasts    []ForecastReport    `json:"forecasts,omitempty"`     // of the members that do not keep up
	Lost         []LostReport        `json:"lost,omitempty"`          // of the copies with lost ranges
	Service      *ServiceReport      `json:"service,omitempty"`       // missing without keys or templates
}

// Severity returns the severity of the worst problem of the resource.
func (r ResourceSummary) Severity() Severity { return severityOf(r.Level) }

func severityOf(level string) Severity {
	for s := Undecided; s > Info; s-- {
		if s.String() == level {
			return s
		}
	}
	return Info
}

// MemberSummary is one member of a resource. While it is unreachable, its state is unknown.
type MemberSummary struct {
	Host    string        `json:"host"`
	Primary bool          `json:"is_primary"`
	Silent  bool          `json:"silent"`
	NewsAge *float64      `json:"news_age_seconds"`
	Lag     *float64      `json:"lag_seconds"` // delay of its disk against the primary; null for a primary
	Rest    *int64        `json:"rest_bytes"`  // log that is not on its disk; null for a primary
	State   *ReplicaState `json:"state"`
}

// MemberSummaries returns all members of the resource, primaries first.
func (c *Context) MemberSummaries(r *Report) []MemberSummary {
	out := make([]MemberSummary, 0, len(r.Members))
	if r.Kind == "member" {
		m := MemberSummary{Host: r.Host, NewsAge: c.Contact(r.Host).seconds(), Silent: c.Silent(r.Host)}
		if !m.Silent {
			rest := r.Fetch.Rest + r.Replay.Rest
			lag := r.BehindSeconds()
			m.Rest = &rest
			m.Lag = &lag
			m.State = c.replicaState(r.Host)
		}
		out = append(out, m)
	}
	for _, m := range r.Replicas {
		s := MemberSummary{Host: m.Host, Silent: c.Silent(m.Host) || m.Silent(c.Window.Seconds()), NewsAge: m.NewsAge}
		if !s.Silent {
			s.Lag = m.Lag
			s.Rest = m.RestBytes
			s.State = m.State
		}
		if s.State != nil && c.TreeFault(m.Host) != "" { // its links are out of date
			state := *s.State
			state.ReplicationState = "TreeUnwritable"
			s.Lag = nil
			s.Rest = nil
			s.State = &state
		}
		out = append(out, s)
	}
	designated := c.Designated()
	for i := range out {
		m := &out[i]
		replaced := m.Silent && designated != "" && designated != m.Host
		if slices.Contains(r.ActualPrimaries, m.Host) && !replaced {
			m.Primary = true
			m.Lag = nil
			m.Rest = nil
		}
	}
	slices.SortStableFunc(out, func(a, b MemberSummary) int {
		switch {
		case a.Primary == b.Primary:
			return strings.Compare(a.Host, b.Host)
		case a.Primary:
			return -1
		}
		return 1
	})
	return out
}

// examine returns the problems of a resource with their finder. The report of the context's host stands for the
// resource if that host is a member, or a guest with problems of its own.
func (c *Context) examine(res string) (x *finder, problems []Finding) {
	reportOf := func(host string) (*finder, []Finding) {
		one := c.about(res, c.Host)
		one.Host = host
		x := newFinder(one, one.Report(host))
		return x, slices.DeleteFunc(Problems(Causes(x.findings())), func(f Finding) bool { return f.AboutDaemon() })
	}
	members := Members(c.Tree, res)
	if len(members) == 0 || slices.Contains(members, c.Host) {
		return reportOf(c.Host)
	}
	if slices.Contains(Peers(c.Tree, res), c.Host) {
		x, problems = reportOf(c.Host)
		if len(problems) > 0 || c.Silent(c.Host) {
			return x, problems
		}
	}
	return reportOf(c.about(res, c.Host).reporter(members))
}

// reporter returns the member whose report stands for the resource on other nodes. That is the primary. If it is
// unreachable, a member that answers tells more.
func (c *Context) reporter(members []string) string {
	if p := c.Designated(); slices.Contains(members, p) {
		members = append([]string{p}, members...)
	}
	return members[max(0, slices.IndexFunc(members, func(m string) bool { return !c.Silent(m) && !trust.IsBackup(c.Tree, m) }))]
}

// Summary reports on resources of the cluster, also on those of which the host of the context is not a member.
func (c *Context) Summary(resources []string) *Summary {
	s := &Summary{Level: Info.String(), Nodes: []NodeSummary{}, Resources: make([]ResourceSummary, 0, len(resources))}
	var found []Finding
	targets := c.targetFindings()
	for _, res := range resources {
		x, list := c.examine(res)
		one := x.Context
		r := x.r
		s.UnmetWishes = append(s.UnmetWishes, x.unmetPolicies(targets)...)
		sum := ResourceSummary{Resource: res, SizeBytes: r.SizeBytes, Primary: r.DesignatedPrimary,
			Members: one.MemberSummaries(r), Split: []string{}}
		sum.KeptStates = r.KeptStates
		sum.AutoFailover = r.AutoFailover
		sum.Snapshots = r.Snapshots
		sum.Rehearsals = r.Rehearsals
		sum.Timelines = r.Timelines
		sum.Verify = r.Verify
		sum.Checksums = r.Checksums
		sum.Archives = r.Archives
		sum.Openings = r.Openings
		sum.Volumes = one.volumesOf(sum.Members)
		sum.Operations = r.Operations
		sum.Copies = r.Copies
		sum.Service = r.Service
		sum.Forecasts = r.Forecasts
		sum.Lost = r.Lost
		for i, members := range one.SplitSides() {
			if i == 0 {
				members = members[:1] // the others follow the primary, and have no problem
			}
			sum.Split = append(sum.Split, members...)
		}
		slices.Sort(sum.Split)
		worst := Info
		for i, f := range list {
			worst = max(worst, f.Severity)
			list[i].outage = one.outageOf(f)
		}
		sum.Safety = safetyCheck{one}.safety(sum, list)
		sum.Level = worst.String()
		s.Resources = append(s.Resources, sum)
		found = append(found, list...)
	}
	s.addKeepers(c)
	s.noteMissingUsers()
	s.Voters = voters(c)
	s.UnmetWishes = append(unmetVoters(c, s.Voters), s.UnmetWishes...)
	own := s.addNodes(c, found)
	found = append(own, Besides(own, found)...)
	all := Resources(c.Tree)
	s.Problems = group(found, len(all))
	s.addIncidents(c, all)
	if len(s.Problems) > 0 {
		s.Level = s.Problems[0].Level
	}
	return s
}

// noteMissingUsers adds a note if applications have not followed a failover.
func (s *Summary) noteMissingUsers() {
	var resources []string
	for _, r := range s.Resources {
		if r.AutoFailover != nil && r.AutoFailover.UserMissing {
			resources = append(resources, r.Resource)
		}
	}
	if len(resources) > 0 {
		s.Notes = append(s.Notes, missingUserNote(resources))
	}
}

// Causes removes findings that only say that a replica is behind, if another problem can explain that.
func Causes(list []Finding) []Finding {
	told := slices.DeleteFunc(slices.Clone(list), func(f Finding) bool { return f.in(aboutLag) })
	if slices.ContainsFunc(Problems(told), canExplainLag) {
		return told
	}
	return list
}

// canExplainLag is false for the problems of features that replication does not depend on.
func canExplainLag(f Finding) bool {
	aboutSafety := isAboutVerify(f.Name) || aboutArchive(f) || isAboutAutoFailover(f.Name)
	aboutUsers := IsAboutAttachment(f.Name) || IsAboutService(f.Name)
	aboutSettings := f.in(aboutCopies) || f.Is(condSettingsUnfinished)
	unrelated := aboutSafety || aboutUsers || aboutSettings
	return !unrelated
}

// addNodes adds the nodes of the cluster to s and returns their problems. It leaves out the silence of a host that
// findings of resources cover.
func (s *Summary) addNodes(c *Context, found []Finding) []Finding {
	var out []Finding
	hosts := Hosts(c.Tree)
	if !slices.Contains(hosts, c.Node) {
		node := c.about("", c.Node)
		out = Problems(node.NodeFindings(node.NodeReport()))
	}
	for _, h := range hosts {
		node := c.about("", h)
		r, k := node.NodeReport(), c.Contact(h)
		n := NodeSummary{Host: h, Address: schema.Address.Of(h).Get(c.Tree), State: "alive", NewsAge: r.NewsAge,
			Emergency: r.Emergency, SentBytes: r.SentBytes, LineBytes: r.LineBytes, Drained: failover.Drained(c.Tree, h)}
		s.Pools = append(s.Pools, r.Pools...)
		if tag, ok := schema.Buildtag.Of(h).Lookup(c.Tree); ok {
			version := buildtag.Version(tag)
			n.Version = &version
		}
		n.setSpace(node.Tree, r)
		switch {
		case !k.Heard, h != c.Node && c.TreeFault(c.Node) != "":
			n.State = "unknown"
		case k.Ended:
			n.State = "stopped"
		case c.Silent(h) && c.TreeFault(h) == "":
			n.State = "silent"
		}
		for _, res := range s.Resources {
			for _, m := range res.Members {
				if m.Host == h {
					n.Resources++
					if m.Primary && !m.Silent {
						n.Primary++
					}
				}
			}
		}
		s.Nodes = append(s.Nodes, n)
		s.Notes = append(s.Notes, node.notes(r)...)
		told := h != c.Node && slices.ContainsFunc(found, func(f Finding) bool { return f.About == h })
		if n.State == "alive" || h == c.Node { // the last messages of marsd on this machine tell why it has stopped
			out = append(out, Problems(node.NodeFindings(r))...)
		}
		if _, calls := c.cannotCallBack(c.Node, h); calls && !c.sharesResource(h) {
			continue // its marsd runs, and the findings of this node have the connection
		}
		if f := node.DaemonFinding(); f != nil && f.Severity > Info && !told {
			out = append(out, *f)
		}
	}
	for i, f := range out {
		out[i].outage = c.about("", f.Host).outageOf(f)
	}
	return out
}

// addKeepers adds the backup nodes, and the last copies of deleted resources.
func (s *Summary) addKeepers(c *Context) {
	s.BackupNodes, s.LastCopies = make(map[string][]string), make(map[string][]string)
	for _, h := range Hosts(c.Tree) {
		if trust.StandingOf(c.Tree, h) == trust.Backup {
			s.BackupNodes[h] = emptyNotNil(schema.Backup.Of(h).Get(c.Tree))
		}
		if list := schema.LastCopies.Of(h).Get(c.Tree); len(list) > 0 {
			s.LastCopies[h] = list
		}
	}
}

// Progress returns how much of a resync is done, from 0 to 1.
func (p ProgressReport) Progress() float64 {
	if p.Size <= 0 {
		return 1
	}
	return math.Min(1, float64(p.Size-p.Rest)/float64(p.Size))
}

// SnapshotLines returns the last failover test of the resource, and the snapshots, the recovery window and the archives
// of each member in words.
func (r ResourceSummary) SnapshotLines() (lines []string) {
	if len(r.Rehearsals) > 0 {
		lines = append(lines, "last failover test: "+r.Rehearsals[0].String())
	}
	for _, m := range r.Members {
		count, used := 0, int64(0)
		for _, s := range r.Snapshots {
			if s.Host == m.Host && s.EndCause == "" {
				count, used = count+1, used+s.UsedBytes
			}
		}
		if count > 0 {
			lines = append(lines, fmt.Sprintf("snapshots: %d on %s, %s", count, m.Host, wording.SizeText(used)))
		}
	}
	for _, t := range r.Timelines {
		lines = append(lines, "recovery window: "+t.String())
	}
	return append(lines, lists.Map(r.Archives, ArchiveReport.String)...)
}
