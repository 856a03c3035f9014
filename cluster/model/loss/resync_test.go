package loss

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/memtree"
)

var (
	resyncOfB  = Resync{Res: "r", Host: "b"}
	twoMembers = memtree.Tree{}.With("size", "65536", "data-a", "/dev/x", "syncstatus-a", "65536", "data-b", "/dev/x", "syncstatus-b", "65536")
)

func kindsOf(lost Account) (kinds Kind) {
	for _, item := range lost {
		kinds |= item.Kind
	}
	return kinds
}

func TestResyncContent(t *testing.T) {
	defect := func(kind schema.DefectKind) string {
		return schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent,
			Defect: schema.Defect{Kind: kind, Bytes: 4096, Count: 1, Spans: schema.Spans{{Len: 4096}}}}.String()
	}
	odd, tie := defect(schema.DefectOdd), defect(schema.DefectTie)
	for name, c := range map[string]struct {
		links       []string
		dropsWrites bool
		want        Kind
	}{
		"equal copies":         {},
		"writes of its own":    {nil, true, Writes},
		"b is wrong":           {[]string{"verified-b", odd}, false, 0},
		"the source is wrong":  {[]string{"verified-a", odd}, false, RightBlocks},
		"there is no majority": {[]string{"verified-a", tie, "verified-b", tie}, false, TiedBlocks},
		"b is outnumbered":     {[]string{"verified-b", defect(schema.DefectOutnumbered)}, false, OutnumberedBlocks},
	} {
		if lost := resyncOfB.Content(twoMembers.With(c.links...), c.dropsWrites, time.Unix(1000, 0)); kindsOf(lost) != c.want {
			t.Errorf("%s: loses %q (%b), want %b", name, lost, kindsOf(lost), c.want)
		}
	}
}

func TestResyncPast(t *testing.T) {
	snapshots := []string{"monday"}
	for name, c := range map[string]struct {
		retains, otherVolumes bool
		outcome               PreResync
		want                  Kind
	}{
		"nothing to keep":                    {},
		"the needed snapshot is taken":       {outcome: PreResync{Taken: true, Needed: true, Snapshots: snapshots}},
		"it has failed":                      {outcome: PreResync{Needed: true}, want: ConsistentState},
		"it has other volumes":               {otherVolumes: true, outcome: PreResync{Taken: true, Needed: true}, want: ConsistentState},
		"other snapshots rest on it":         {outcome: PreResync{Snapshots: snapshots}, want: Snapshots},
		"they have other volumes":            {otherVolumes: true, outcome: PreResync{Taken: true, Snapshots: snapshots}, want: Snapshots},
		"retention keeps them":               {retains: true, outcome: PreResync{Snapshots: snapshots}},
		"a recovery window of other volumes": {retains: true, otherVolumes: true, outcome: PreResync{Taken: true}, want: RecoveryWindow},
	} {
		links := twoMembers.With()
		set := func(path, value string) { links[path] = value }
		set(schema.ReplicaLayout.Of("r", "b").To(volume.Plain(65536)))
		if c.otherVolumes {
			set(schema.ReplicaLayout.Of("r", "b").To(volume.Layout{{Len: 32768}, {Volume: "old", Len: 32768}}))
			set(schema.Layout.Of("r").To(volume.Layout{{Len: 32768}, {Volume: "new", Len: 32768}}))
		}
		if c.retains {
			set(schema.Retained.Of("r", "b").To(schema.TimelineState{Keep: 3600, Oldest: 1, From: 1, Growing: true}))
		}
		if lost := resyncOfB.Past(links, c.outcome, time.Unix(1000, 0)); kindsOf(lost) != c.want {
			t.Errorf("%s: loses %q (%b), want %b", name, lost, kindsOf(lost), c.want)
		}
	}
}
