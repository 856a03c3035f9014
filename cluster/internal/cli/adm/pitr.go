package adm

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/admin"
	"mars/cluster/internal/command/ops/pitrops"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optDaily = newOption(0, input.Count, option{name: "daily", value: "DAYS", strict: true, complete: offer("7", "30"),
		help: "also keep one point of each of so many days (0)"})
	optMaxSize = textOption(option{name: "max-size", value: "SIZE", strict: true, complete: offer("10G", "200G"),
		help: "the most space that the past may take (no limit)"})
	optDelete = switchOption(option{name: "delete", strict: true, help: "delete the mark"})
	optTo     = textOption(option{name: "to", value: "MOMENT", nonEmpty: true, strict: true, complete: pointsInTime,
		help: "the moment that becomes the present"})
)

func pitrVerbs() []verb {
	return []verb{setVerb(setting.Retention.Setting, setRetention, verb{
		help: "keep every moment of a span like 24h on this host; 0 = off",
		about: "The past begins now, and belongs to this host alone: choose a secondary, so that the primary pays nothing. " +
			"It takes up to twice the bytes that are written, in /mars or below the snapshot-dir of marsd. " +
			"Of older days --daily keeps one point each, and marks stay. When --max-size or the free space is reached, the oldest " +
			"moments are dropped, and status warns. A retention that deletes moments needs --force.",
		example: "marsadm set-retention r0 24h --daily 30 --max-size 200G",
		options: uses(optDaily, optMaxSize),
	}), setVerb(setting.Protection.Setting, setProtection, verb{
		help: "let no order of another node end the past or a snapshot on this host",
		about: "It needs a retention without --max-size, on a secondary. The host keeps its replica when other nodes delete the " +
			"resource or remove it. It stands still instead of becoming primary, removing a volume, or dropping moments for lack " +
			"of space.",
		example: "marsadm set-protection r0 on",
	}), timelineVerb(), {
		name: "mark", args: "RES NAME", suggestFor: "bookmark tag mark-create",
		help: "give the present position a name that all members know",
		about: "The mark covers all writes so far, wherever it is typed. If no primary answers, it gets the position of this host, " +
			"and a warning says how old that is. Members with retention keep a mark beyond their span. " +
			"--delete deletes the name on all members, and the content on this host only.",
		example: "marsadm mark r0 before-upgrade",
		undo:    "mark --delete",
		forms:   []form{{word: "--delete", suggestFor: "unmark"}},
		options: uses(optDelete),
		res:     oneRes, min: 1, max: 1, openers: true, each: restorePoint,
	}, bisectVerb(), {
		name: "rewind", args: "RES --to MOMENT",
		suggestFor: "rollback roll-back revert undo snapshot-rollback snapshot-revert snapshot-restore lvconvert",
		help:       "make a moment of the past the present, on all members",
		about: "Run it on the primary while the device is closed. MOMENT can be a snapshot of any member, also without retention. " +
			"It writes the blocks that differ as new writes, with data from any member that has the moment. " +
			"If verify has found that member's copy different, it needs --force. Replicas follow, and another rewind undoes it. " +
			"--dry-run shows the amount. If marsadm, marsd or the primary ends meanwhile, the rewind is completed or undone before " +
			"the device appears. There is no time limit unless --timeout is given.",
		example: "marsadm rewind r0 --to before-upgrade",
		options: uses(optTo, optKeepContent.withHelp("end an interrupted rewind as it is")),
		res:     oneRes, single: true, unlimited: true, json: true, each: rewind,
	}}
}

// local returns a time in the zone of the user.
func (s *session) local(t time.Time) time.Time { return t.In(s.env.Now().Location()) }

func setProtection(ctx context.Context, j *job, on bool) error {
	return pitrops.SetProtection(ctx, j.Session, on)
}

// retention adds the options to a span.
func (j *job) retention(p schema.RetentionPolicy) (r admin.Retention, err error) {
	r = admin.Retention{Keep: p.Keep, Daily: optDaily.of(j)}
	if optMaxSize.given(j) {
		if r.MaxSize, err = input.Size(optMaxSize.of(j), input.BinaryAndDecimal); err != nil {
			return r, refusal.Usage("--max-size: %v", err)
		}
	}
	return r, nil
}

func setRetention(ctx context.Context, j *job, p schema.RetentionPolicy) error {
	r, err := j.retention(p)
	if err != nil {
		return err
	}
	if err := j.checkRetentionReadings(schema.RetentionPolicy{Keep: r.Keep, Daily: r.Daily, MaxSize: r.MaxSize}); err != nil {
		return err
	}
	return errorOf(j.client().SetRetention(ctx, string(j.Res), r, j.options()))
}

func restorePoint(ctx context.Context, j *job) error {
	if optDelete.of(j) {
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
	case optKeepContent.of(j) == (optTo.of(j) != ""):
		return refusal.Usage("rewind needs either --to MOMENT, or --keep-content")
	case optKeepContent.of(j):
		ctx, cancel := j.deadline(ctx)
		defer cancel()
		return pitrops.KeepMixture(ctx, j.Session)
	}
	r, err := j.client().Rewind(ctx, string(j.Res), optTo.of(j), j.options())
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
