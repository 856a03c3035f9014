package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/lists"
)

// ArchiveListing has the recovery points of one resource.
type ArchiveListing struct {
	Resource  string               `json:"resource"`
	Directory string               `json:"directory"`
	Bytes     int64                `json:"stored_bytes"`
	Spans     []ArchiveSpanReport  `json:"spans"`
	Marks     []RestorePointReport `json:"marks"`
}

// ArchiveSpanReport is a time range in which each write can be restored, or a single recovery point.
type ArchiveSpanReport struct {
	Branch    string                `json:"branch"`
	Kind      archive.Kind          `json:"kind"` // of its first image
	From      PointInTimeReport     `json:"from"`
	To        PointInTimeReport     `json:"to"`
	Gap       string                `json:"gap_before"`
	Discarded float64               `json:"discarded_after_seconds,omitempty"`
	Volumes   []ArchiveVolumeReport `json:"volumes"`              // at its end
	LostBytes int64                 `json:"lost_bytes,omitempty"` // the bytes that its first image lacks
}

// PointInTimeReport is one recovery point.
type PointInTimeReport struct {
	Position string  `json:"position"`
	Time     float64 `json:"time_seconds"`
}

// RestorePointReport is a named restore point that the archive covers.
type RestorePointReport struct {
	Name     string `json:"name"`
	Position string `json:"position"`
}

// ArchiveVolumeReport is a volume. The first one has no name.
type ArchiveVolumeReport struct {
	Name      string `json:"name"`
	Size      int64  `json:"size_bytes"`
	BlockSize int64  `json:"block_size,omitempty"`
}

func seconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }

// ListArchive returns the recovery points of a backup target. After an error it returns those that it could read.
func ListArchive(ctx context.Context, s *control.Session, src RestoreSource) ([]ArchiveListing, error) {
	all := []ArchiveListing{}
	err := src.each(ctx, s, false, func(a *archive.Archive) (failed error) {
		l := ArchiveListing{a.Resource(), a.Dir, a.Bytes, []ArchiveSpanReport{}, []RestorePointReport{}}
		facts := make(map[*archive.Chain]archive.Facts)
		for _, c := range a.Chains {
			f, err := c.Facts(ctx)
			facts[c] = f
			failed = cmp.Or(failed, c.Missing())
			if c.Spans() != nil {
				failed = cmp.Or(failed, err)
			}
			for _, name := range slices.Sorted(maps.Keys(f.Marks)) {
				if m := (RestorePointReport{name, f.Marks[name]}); c.Has(m.Position) && !slices.Contains(l.Marks, m) {
					l.Marks = append(l.Marks, m)
				}
			}
		}
		spans, err := a.SoundSpans(ctx)
		if err != nil {
			return err
		} else if !slices.EqualFunc(spans, a.Spans(), func(x, y archive.Span) bool { return x.From == y.From && x.To == y.To }) {
			s.Warn("recovery points of %s with missing or damaged objects are left out; marsadm archive check names the objects", a.Resource())
		}
		for _, span := range spans {
			report, err := reportSpan(ctx, span, facts[span.Chain])
			if report.LostBytes > 0 {
				s.Warn("the image of %s lacks %s that no member could read", timeText(s, span.From.Time), wording.SizeText(report.LostBytes))
			}
			l.Spans = append(l.Spans, report)
			failed = cmp.Or(failed, err)
		}
		all = append(all, l)
		return failed
	})
	return all, err
}

func reportSpan(ctx context.Context, span archive.Span, facts archive.Facts) (ArchiveSpanReport, error) {
	first, last, err := span.Headers(ctx)
	layout, _ := volume.Parse(last.Layout) // it is checked, or missing after an error
	r := ArchiveSpanReport{Branch: span.Chain.Name, Kind: span.From.Kind, Gap: first.Gap, LostBytes: first.Lost.Bytes(),
		From: PointInTimeReport{span.From.At.String(), seconds(span.From.Time)}, To: PointInTimeReport{span.To.At.String(), seconds(span.To.Time)},
		Volumes: lists.Map(layout.Volumes(), func(v volume.Volume) ArchiveVolumeReport {
			return ArchiveVolumeReport{v.Name, v.Size, last.BlockSizes[v.Name]}
		})}
	for _, d := range facts.Discarded {
		if span.To.Time.After(d[0]) && !span.From.Time.After(d[1]) {
			r.Discarded = seconds(d[0])
		}
	}
	return r, err
}

// PruneArchive deletes the recovery points that have expired by the policies of their writers, or by another one.
func PruneArchive(ctx context.Context, s *control.Session, src RestoreSource, p schema.ArchiveRetention) error {
	return src.each(ctx, s, p.Keep > 0 || src.Branch != "", func(a *archive.Archive) error {
		var chains []string
		if src.Branch != "" {
			chains = []string{src.Branch}
			if a.Chain(src.Branch).Host == "" && !slices.Contains(a.OtherKeys, src.Branch) {
				return refusal.NotFound.New("give its whole name", "%s has no branch %s", a.Dir, src.Branch)
			}
		}
		result, err := a.Prune(ctx, archive.Pruning{Now: s.Env.Now(), Chains: chains, Policy: p, AtOnce: s.Force, DryRun: s.DryRun})
		if errors.Is(err, store.ErrFull) {
			return refusal.New("--force deletes the expired recovery points at once", "the deletion cannot be announced: %v", err)
		}
		if result.Deleted.Objects > 0 {
			s.NoteChange()
		}
		say, verb := s.Inform, "were deleted"
		if s.DryRun {
			say, verb = s.Plan, "would be deleted"
		}
		texts := []string{verb, "have expired: a prune after one day deletes them, or --force now", "have expired, and are still locked",
			"stay, because they have sectors that the newest image lacks"}
		for i, amount := range []archive.Amount{result.Deleted, result.Announced, result.Locked, result.Spared} {
			if amount.Objects > 0 {
				say("%s: %d objects with %s %s", a.Resource(), amount.Objects, wording.SizeText(amount.Bytes), texts[i])
			}
		}
		if err == nil && result == (archive.Pruned{}) {
			say("%s: nothing has expired", a.Resource())
		}
		return err
	})
}
