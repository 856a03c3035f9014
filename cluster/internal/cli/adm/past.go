package adm

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/past/pastops"
	"mars/cluster/status"
	"mars/internal/format/input"
)

func pastVerbs() []verb {
	return []verb{
		{name: "set-retention", args: "RES SPAN", help: "keep every moment of a span like 24h on this host; 0 = off",
			res: oneRes, min: 1, max: 1, each: setRetention},
		{name: "set-protection", args: "RES on|off",
			help: "let no order of another node end the past or a snapshot on this host", res: oneRes, min: 1, max: 1,
			each: setProtection},
		{name: "timeline", args: "RES", help: "the moments that can be opened, the write rate, and the marks",
			res: oneRes, single: true, readOnly: true, anyResource: true, json: true, each: showTimeline},
		{name: "mark", args: "RES NAME", help: "give the present position a name that all members know", res: oneRes,
			min: 1, max: 1, each: mark},
		{name: "bisect", args: "RES -- COMMAND [ARGS]", help: "find the last moment at which a command succeeds on a snapshot",
			res: oneRes, min: 1, max: -1, single: true, unlimited: true, each: bisect},
		{name: "rewind", args: "RES --to MOMENT", help: "make a moment of the past the present, on all members",
			res: oneRes, single: true, unlimited: true, json: true, each: rewind},
	}
}

func init() {
	details["set-retention"] = detail{"The past begins now, and belongs to this host alone: " +
		"choose a secondary, so that the primary pays nothing. It takes up to twice the bytes that are written, " +
		"in /mars or below the snapshot-dir of marsd. Of older days --daily keeps one point each, and marks stay. " +
		"When --max-size or the free space is reached, the oldest moments are dropped, " +
		"and status warns. A retention that deletes moments needs --force.",
		"marsadm set-retention r0 24h --daily 30 --max-size 200G"}
	details["set-protection"] = detail{"It needs a retention without --max-size, on a secondary. " +
		"The host keeps its replica when other nodes delete the resource or remove it. " +
		"It stands still instead of becoming primary, removing a volume, or dropping moments for lack of space.",
		"marsadm set-protection r0 on"}
	details["timeline"] = detail{"Ranges, gaps and the write rate are shown on a host with retention; " +
		"other hosts name it. Each time and position that it prints can be given to snapshot --at and to rewind --to.",
		"marsadm timeline r0"}
	details["mark"] = detail{"The mark covers all writes so far, wherever it is typed. If no primary answers, " +
		"it gets the position of this host, and a warning says how old that is. Members with retention keep a mark beyond their span. " +
		"--delete deletes the name on all members, and the content on this host only.",
		"marsadm mark r0 before-upgrade"}
	details["bisect"] = detail{"Runs COMMAND on temporary writable snapshots of this host, " +
		"with the environment of snapshot. Its exit codes are those of git bisect run: " +
		"0 good, 125 skip this moment, 1 to 127 bad, any other ends the search. --from and --to limit the search. " +
		"Exit code 0: the moment was found.",
		"marsadm bisect r0 -- /usr/local/sbin/check-database"}
	details["rewind"] = detail{"Run it on the primary while the device is closed. " +
		"MOMENT can be a snapshot of any member, also without retention. " +
		"It writes the blocks that differ as new writes, with data from any member that has the moment. " +
		"If verify has found that member's copy different, it needs --force. " +
		"Replicas follow, and another rewind undoes it. --dry-run shows the amount. If marsadm, " +
		"marsd or the primary ends meanwhile, the rewind is completed or undone before the device appears. " +
		"There is no time limit unless --timeout is given.",
		"marsadm rewind r0 --to before-upgrade"}
}

// local returns a time in the zone of the user.
func (s *session) local(t time.Time) time.Time { return t.In(s.env.Now().Location()) }

func setProtection(ctx context.Context, j *job) error {
	on, err := parseOnOff("set-protection", j.args[0])
	if err != nil {
		return err
	}
	return pastops.SetProtection(ctx, j.Session, on)
}

func setRetention(ctx context.Context, j *job) (err error) {
	r := admin.Retention{Daily: j.opt.daily}
	if !strings.EqualFold(j.args[0], "off") {
		if r.Keep, err = input.Span(j.args[0]); err != nil {
			return refusal.Usage("%v; 0 switches retention off", err)
		}
	}
	if j.opt.given("max-size") {
		if r.MaxSize, err = input.Size(j.opt.maxSize, input.BinaryAndDecimal); err != nil {
			return refusal.Usage("--max-size: %v", err)
		}
	}
	return errorOf(j.client().SetRetention(ctx, string(j.Res), r, j.options()))
}

func mark(ctx context.Context, j *job) error {
	if j.opt.delete {
		return errorOf(j.client().DeleteMark(ctx, string(j.Res), j.args[0], j.options()))
	}
	return errorOf(j.client().Mark(ctx, string(j.Res), j.args[0], j.options()))
}

// rewindReport is admin.Rewound as `rewind --json` shows it.
type rewindReport struct {
	Position string  `json:"position"`
	Time     float64 `json:"time_seconds"`
	Changed  int64   `json:"changed_bytes"`
	Written  int64   `json:"written_bytes"`
	Before   string  `json:"position_before"`
	Undo     string  `json:"snapshot_before,omitempty"`
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }

func rewind(ctx context.Context, j *job) error {
	j.liftTimeout()
	switch {
	case j.opt.keepContent == (j.opt.to != ""):
		return refusal.Usage("rewind needs either --to MOMENT, or --keep-content")
	case j.opt.keepContent:
		ctx, cancel := j.deadline(ctx)
		defer cancel()
		return pastops.KeepMixture(ctx, j.Session)
	}
	r, err := j.client().Rewind(ctx, string(j.Res), j.opt.to, j.options())
	if err == nil && j.result != nil {
		j.result.Rewind = &rewindReport{r.Position, unixSeconds(r.Time), r.Changed, r.Written, r.Before, r.Undo}
	}
	return err
}

// protection writes a sentence for each node that protects a past.
func (p *page) protection(list []status.ResourceSummary) {
	byHost := make(map[string][]string)
	for _, r := range list {
		for _, t := range r.Timelines {
			if t.Protected {
				byHost[t.Host] = append(byHost[t.Host], r.Resource)
			}
		}
	}
	if len(byHost) > 0 {
		p.b.WriteString("\n")
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		names := strings.Join(byHost[host], ", ")
		if n := len(byHost[host]); n > manyResources && !p.all {
			names = countOf(n, "resource", "resources")
		}
		p.b.WriteString(wrapAt("", printable(host+" protects its past of "+names+"."), "  ", p.columns()))
	}
}
