package loss

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// TestOf removes the member b of a, b and c.
func TestOf(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	ago := func(minutes time.Duration) symlinktree.Stamp {
		return symlinktree.Stamp(now.Add(-minutes * time.Minute).UnixNano())
	}
	window := func(oldest, exact time.Duration, daily int) string {
		return schema.TimelineState{Keep: 3600, Daily: daily, Oldest: ago(oldest), From: ago(exact), Growing: true}.String()
	}
	defect := func(kind schema.DefectKind, off int64) string {
		return schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent,
			Defect: schema.Defect{Kind: kind, Bytes: 4096, Count: 1, Spans: schema.Spans{{Off: off, Len: 4096}}}}.String()
	}
	const onA, onB = "actual-a/timeline", "actual-b/timeline"
	const archive, backup = "actual-b/archive", "actual-b/backup"
	stored := func(target string, keep int64, from time.Duration, at string) string {
		_, text := schema.Archived.Of("r", "b").To(schema.ArchiveState{Target: target, Keep: keep, Oldest: ago(from), From: ago(from), To: ago(0),
			Current: true, At: "log-000000001-b," + at})
		return text
	}
	onlyCopy := func(links ...string) []string {
		return append(links, "syncstatus-a", "0", "syncstatus-c", "0")
	}
	odd, tie := defect(schema.DefectOdd, 0), defect(schema.DefectTie, 0)
	base := memtree.Tree{}.With("size", "65536", "replay-b", "log-000000001-b,900,0")
	for _, m := range []string{"a", "b", "c"} {
		base = base.With("data-"+m, "/dev/x", "syncstatus-"+m, "65536")
		path, level := schema.Capability.Of(m).To(schema.Capable{Level: 6, Tag: "tag"})
		base[path] = level
		base[schema.Buildtag.Of(m).Path] = "tag"
	}
	const sector = `{"bytes":512,"first":[{"Off":1024,"Len":512}]}`
	for name, c := range map[string]struct {
		links []string
		want  Kind
	}{
		"equal copies":                 {},
		"the others are incomplete":    {[]string{"syncstatus-a", "0", "syncstatus-c", "4096"}, Volumes},
		"one other copy is wrong":      {[]string{"verified-a", odd}, 0},
		"and the third one incomplete": {[]string{"verified-a", odd, "syncstatus-c", "0"}, RightBlocks},
		"both are wrong":               {[]string{"verified-a", odd, "verified-c", odd}, RightBlocks},
		"in different ranges":          {[]string{"verified-a", odd, "verified-c", defect(schema.DefectOdd, 8192)}, 0},
		"b is wrong":                   {[]string{"verified-b", odd}, 0},
		"no majority":                  {[]string{"verified-a", tie, "verified-b", tie, "verified-c", tie}, TiedBlocks},
		"no majority without c":        {[]string{"verified-a", tie, "verified-b", tie}, TiedBlocks},
		"b is outnumbered":             {[]string{"verified-b", defect(schema.DefectOutnumbered, 0)}, OutnumberedBlocks},
		"both have lost a sector":      {[]string{"actual-a/lost", sector, "actual-c/lost", sector}, BadBlocks},
		"one has lost it":              {[]string{"actual-a/lost", sector}, 0},
		"all have lost it":             {[]string{"actual-a/lost", sector, "actual-b/lost", sector, "actual-c/lost", sector}, 0},
		"kept sectors":                 {[]string{"actual-b/repair-kept", "7"}, KeptSectors},
		"the only past":                {[]string{onB, window(30, 30, 0)}, RecoveryWindow | Retention},
		"a longer past stays":          {[]string{onB, window(30, 30, 0), onA, window(40, 40, 0)}, 0},
		"a shorter past stays":         {[]string{onB, window(30, 30, 0), onA, window(20, 20, 0)}, RecoveryWindow},
		"a past with a gap stays":      {[]string{onB, window(30, 30, 0), onA, window(40, 10, 0)}, RecoveryWindow},
		"the excess has expired":       {[]string{onB, window(90, 90, 0), onA, window(61, 61, 0)}, 0},
		"the excess has daily points":  {[]string{onB, window(900, 61, 3), onA, window(61, 61, 0)}, RecoveryWindow},
		"the excess has a mark":        {[]string{onB, window(90, 61, 0), onA, window(61, 61, 0), "mark-m", ago(90).String() + ",log-000000001-a,0"}, RecoveryWindow},

		"a bucket has all writes":   {onlyCopy(backup, stored("s3://b", 0, 0, "900")), 0},
		"it lacks some":             {onlyCopy(backup, stored("s3://b", 0, 0, "800")), Volumes},
		"a directory of b has them": {onlyCopy(backup, stored("/b", 0, 0, "900")), Volumes},
		"an archive has the past":   {[]string{onB, window(30, 30, 0), archive, stored("s3://b", 7200, 40, "900")}, Retention},
		"it has a part of the past": {[]string{onB, window(30, 30, 0), archive, stored("s3://b", 7200, 20, "900")}, RecoveryWindow | Retention},
	} {
		var got Kind
		account := Of(base.With(c.links...), "r", Step{[]string{"b"}, Everything | OutnumberedBlocks}, now)
		for _, item := range account {
			got |= item.Kind
		}
		if got != c.want {
			t.Errorf("%s: loses %q, want the kinds %b", name, account, c.want)
		}
	}
}
