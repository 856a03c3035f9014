package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
)

// checkExit ends `marsadm check` with the exit code of a severity. The output has been written already.
type checkExit status.Severity

func (v checkExit) Error() string { return status.Severity(v).String() }

func checkVerbs() []verb {
	return []verb{{
		name: "check", args: "[RES...]",
		help: "run as a monitoring plugin: exit 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN, with performance data",
		about: "A plugin for Nagios and compatible systems. It prints a summary line with performance data, and then " +
			"one line for each problem, the worst first, in at most 4,096 bytes. With many resources, the " +
			"performance data have only sums or the largest lag, so check them one by one or use --json. Each " +
			"--check option takes WARN:CRIT. RES can be several words, and the default is all resources.",
		example:  "marsadm check --check-lag=60:600 --check-rest=1G:10G",
		options:  limitOptions,
		readOnly: true, anyResource: true, max: -1, json: true, run: checkVerb,
	}}
}

// problem is a finding as monitoring gets it.
type problem struct {
	Level     string `json:"level"`
	Resource  string `json:"resource"`
	Text      string `json:"text"`
	Condition string `json:"condition"` // its row in docs/reference/CONDITIONS.md
	sev       status.Severity
}

// measure is one number of the performance data.
type measure struct {
	Label string   `json:"label"`
	Value float64  `json:"value"`
	Unit  string   `json:"unit"` // B, s, % or nothing
	Warn  *float64 `json:"warn"`
	Crit  *float64 `json:"crit"`

	res, kind string // resource and kind in the label; empty for a measure of the node
	falling   bool   // small numbers are bad
}

// lagMeasure is the kind of the measure that tells how far a disk is behind.
const lagMeasure = "lag"

// checker collects problems and measures from reports.
type checker struct {
	nodeFindings []status.Finding // findings about the node
	limits       status.Limits
	problems     []problem
	measures     []measure
}

// addFindings adds the findings that are problems. One about a state of the resource begins with the word that views show for it.
func (k *checker) addFindings(list []status.Finding, r *status.Report) {
	for _, f := range status.Problems(list) {
		text := f.Problem
		switch f.State {
		case "disk":
			text = "disk " + r.DiskState + ": " + text
		case "replication":
			text = "replication " + r.ReplicationState + ": " + text
		}
		k.problems = append(k.problems, problem{f.Severity.String(), f.Resource, text, f.Name, f.Severity})
	}
}

func (k *checker) addMeasure(label string, value float64, unit string, l *status.Limit) *measure {
	m := measure{Label: label, Value: value, Unit: unit}
	if l != nil {
		m.Warn, m.Crit = &l.Warn, &l.Crit
	}
	k.measures = append(k.measures, m)
	return &k.measures[len(k.measures)-1]
}

// addResourceMeasure adds a measure of a resource. member is the other member that it is about, or empty.
func (k *checker) addResourceMeasure(res, member, kind string, value float64, unit string, l *status.Limit) {
	label := res + "_"
	if member != "" {
		label += member + "_"
	}
	m := k.addMeasure(label+kind, value, unit, l)
	m.res, m.kind = res, kind
}

// node adds problems and measures of the node.
func (k *checker) node(c *status.Context) {
	n := c.NodeReport()
	k.nodeFindings = c.NodeFindings(n)
	k.addFindings(k.nodeFindings, nil) // first, because it can tell why marsd does not start
	if f := c.DaemonFinding(); f != nil {
		k.addFindings([]status.Finding{*f}, nil)
	}
	if n.Running && n.NewsAge != nil {
		k.addMeasure("news_age", *n.NewsAge, "s", &k.limits.Silent)
	}
	if used, left, ok := n.Space(); ok {
		free := k.limits.FreeOf(float64(*n.TotalSpace))
		k.addMeasure("space_used", used, "%", &k.limits.Used)
		k.addMeasure("space_free", left, "B", &free).falling = true
	}
	if n.UsedInodes != nil {
		k.addMeasure("inodes_used", float64(*n.UsedInodes), "%", &k.limits.Used)
	}
}

// resource adds problems and measures of a resource, without the findings that node has added.
func (k *checker) resource(c *status.Context) {
	r := c.Report(c.Host)
	if r.Kind != "member" {
		k.addFindings(slices.DeleteFunc(c.Findings(r), func(f status.Finding) bool {
			return !f.Is(status.CondNoLivingCopy) && !status.IsAboutAttachment(f.Name)
		}), nil)
		return
	}
	limits := c.ResourceLimits()
	k.addFindings(slices.DeleteFunc(status.Besides(k.nodeFindings, c.Findings(r)), func(f status.Finding) bool {
		return f.AboutDaemon()
	}), r)
	if p := r.DesignatedPrimary; p != nil && *p != r.Host && r.PrimaryNewsAge != nil {
		k.addResourceMeasure(r.Resource, "", "primary_age", *r.PrimaryNewsAge, "s", &limits.Silent)
	}
	for _, m := range r.Replicas {
		if m.Lag != nil && (r.DesignatedPrimary == nil || *r.DesignatedPrimary != m.Host) {
			k.addResourceMeasure(r.Resource, m.Host, lagMeasure, *m.Lag, "s", &limits.Lag)
		}
	}
	if r.Role == "Secondary" {
		k.addResourceMeasure(r.Resource, "", lagMeasure, r.BehindSeconds(), "s", &limits.Lag)
	}
	k.addResourceMeasure(r.Resource, "", "sync_rest", float64(r.Sync.Rest), "B", nil)
	k.addResourceMeasure(r.Resource, "", "fetch_rest", float64(r.Fetch.Rest), "B", &limits.Rest)
	k.addResourceMeasure(r.Resource, "", "replay_rest", float64(r.Replay.Rest), "B", &limits.Rest)
	k.addResourceMeasure(r.Resource, "", "log_size", float64(r.Log.LocalBytes), "B", nil)
}

func (k *checker) worst() status.Severity {
	worst := status.Info
	for _, p := range k.problems {
		worst = max(worst, p.sev)
	}
	return worst
}

// checkDocument is `check --json`.
type checkDocument struct {
	jsonHead
	Status    string    `json:"status"`
	ExitCode  int       `json:"exit_code"`
	Host      string    `json:"host"`
	Resources []string  `json:"resources"`
	Problems  []problem `json:"problems"`
	Measures  []measure `json:"measures"`
}

func checkVerb(ctx context.Context, s *session, args []string) error {
	word := cmp.Or(strings.Join(args, ","), "all")
	var list []string
	if word == "all" {
		list = status.MonitoredOn(s.Tree, s.Host)
	} else {
		var err error
		if list, err = s.resources(ctx, &verb{name: "check", anyResource: true}, word); err != nil {
			return err
		}
	}
	k := &checker{limits: s.limits(), problems: []problem{}, measures: []measure{}}
	if _, ok := s.Tree.Get("uuid"); !ok {
		return refusal.New(rules.SetupHint, "%s belongs to no cluster", s.Node)
	}
	base := s.withLimits("")
	k.node(&base.Context)
	for _, one := range survey(s, base, list, func(c *macro.Context) checker {
		one := checker{nodeFindings: k.nodeFindings, limits: k.limits}
		one.resource(&c.Context)
		return one
	}) {
		k.problems, k.measures = append(k.problems, one.problems...), append(k.measures, one.measures...)
	}
	if word == "all" {
		k.addFindings(s.withLimits("").Unserved(list), nil)
	}
	worst := k.worst()
	if s.opt.json {
		doc := checkDocument{s.jsonHead(), worst.String(), int(worst), s.Host, append([]string{}, list...), k.problems, k.measures}
		if err := s.printJSON(s.out.write, doc); err != nil {
			return err
		}
		return checkExit(worst)
	}
	s.print("%s", k.text(fmt.Sprintf("%d resources on %s", len(list), s.Host)))
	return checkExit(worst)
}

// isCheck reports whether a command line is a check. One that could not be parsed counts if it has the word check.
func isCheck(n normalised, args []string) bool {
	return n.command == "check" || (n.command == "" && slices.Contains(args, "check"))
}
