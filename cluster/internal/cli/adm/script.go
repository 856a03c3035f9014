package adm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/command/ops/pitrops"
	"mars/cluster/internal/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// The places in which version 0.3 has accepted the unit M. The lists are closed: all other places refuse it.
var (
	minuteOptions = []string{"timeout", "window", "stuck-seconds", "watch", "valid"}
	minuteWords   = map[string]int{"set-replay-delay": 1, "set-verify-interval": 1, "set-retention": 1, "set-sync-mode": 3}
	// ageOptions delete what is older, so they get the longer reading.
	ageOptions = []string{"keep-backup-hours", "autoclean"}
)

// readings tells how the ambiguous values of a command line are read.
type readings struct {
	warnings []string
	span     time.Duration     // of an ambiguous word; 0: there is none
	twice    map[string]string // see normalised
}

// resolve replaces the ambiguous values of a script by their released meanings, so that all parsers can be strict. It
// leaves those of a person for the parsers to refuse. pitrops does the same for points in time.
func (n *normalised) resolve(person bool) (readings, error) {
	r := readings{twice: n.twice}
	for _, name := range slices.Sorted(maps.Keys(n.twice)) {
		// A person can use a wrapper that presets --host. No release has let a later value shorten an archive.
		if name != optHost.name && (person || slices.Contains([]string{"archive", "set-archive", "backup"}, n.command)) {
			return r, refusal.Usage("option --%s is given twice, with different values", name)
		}
		r.warn("option --%s is given twice, and is read as --%[1]s=%s", name, n.twice[name])
	}
	if person {
		return r, nil
	}
	for i := 0; i < len(n.args) && strings.HasPrefix(n.args[i], "--"); i++ {
		if name, text, ok := strings.Cut(n.args[i][2:], "="); ok {
			n.args[i] = "--" + name + "=" + r.option(name, text)
		}
	}
	if i, ok := minuteWords[n.command]; ok && i < len(n.words) {
		if span, warning, _ := input.MinutesForM(n.words[i], input.Span); warning != "" {
			r.warn("%s", warning)
			r.span, n.words[i] = span, input.FormatSpan(span)
		}
	}
	if n.command == "set-check-limits" && len(n.words) > 1 {
		n.words = append(n.words[:1], r.lastLimits(n.words[1:])...)
	}
	return r, nil
}

func (r *readings) warn(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// option returns the value of an option without the unit M.
func (r *readings) option(name, text string) string {
	isAge := slices.Contains(ageOptions, name)
	if !isAge && !slices.Contains(minuteOptions, name) {
		return text
	}
	span, warning, _ := input.MinutesForM(text, input.Span)
	switch {
	case warning == "":
		return text
	case isAge:
		const minutesInMonth, century = 30 * 24 * 60, 1200 * time.Minute
		span = min(span, century) * minutesInMonth
		warning = fmt.Sprintf("%q is read as %s, which deletes less: write %s for minutes", text, input.FormatSpan(span), strings.ToLower(text))
	}
	r.warn("--%s: %s", name, warning)
	return input.FormatSpan(span)
}

// lastLimits returns the last NAME=WARN:CRIT of each name.
func (r *readings) lastLimits(words []string) (last []string) {
	for part := range strings.SplitSeq(strings.Join(words, ","), ",") {
		name, _, _ := strings.Cut(part, "=")
		if i := slices.IndexFunc(last, func(p string) bool { return strings.HasPrefix(p, name+"=") }); i < 0 {
			last = append(last, part)
		} else if last[i] != part {
			r.warn("%s is given twice, and is read as %s", name, part)
			last[i] = part
		}
	}
	return last
}

// checkReadings refuses an ambiguous value that would shorten a replay delay while writes wait, also with --force.
func (j *job) checkReadings() error {
	if j.Command != "set-replay-delay" || j.readings.span == 0 {
		return nil
	}
	delay := time.Duration(schema.ReplayDelay.Of(j.Res, j.Host).Get(j.Tree)) * time.Second
	if j.readings.span < delay && j.Status().Report(j.Host).Replay.Rest > 0 {
		return j.refuseAmbiguous()
	}
	return nil
}

// checkRetentionReadings refuses a policy with an ambiguous value that would delete a part of the recovery window, also
// with --force. If the window cannot be read, each shorter policy counts as such.
func (j *job) checkRetentionReadings(p schema.RetentionPolicy) error {
	r := j.readings
	ambiguous := r.span > 0 || r.twice[optDaily.name] != "" || r.twice[optMaxSize.name] != ""
	if !ambiguous || j.Host != j.Node {
		return nil
	}
	shortens := func(was schema.RetentionPolicy) bool {
		smaller := p.MaxSize > 0 && was.Keep > 0 && (was.MaxSize == 0 || p.MaxSize < was.MaxSize)
		return p.Keep < was.Keep || p.Daily < was.Daily || smaller
	}
	wanted := schema.Retention.Of(j.Res, j.Host).Get(j.Tree)
	applied := schema.Retained.Of(j.Res, j.Host).Get(j.Tree).Policy()
	lost, err := pitrops.RetentionLoss(j.Session, p)
	mayLose := err != nil && (shortens(wanted) || shortens(applied))
	if lost != "" || mayLose {
		return j.refuseAmbiguous()
	}
	return nil
}

func (j *job) refuseAmbiguous() error {
	return refusal.WouldLoseData.New("write minutes as m, and give each option once",
		"an ambiguous value would shorten the recovery window on %s", j.Host)
}
