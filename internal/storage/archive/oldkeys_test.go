package archive

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
)

// A chain of another key expires only in favour of a whole recovery point, and if its successor or the caller names it.
func TestOldKeyExpires(t *testing.T) {
	for _, c := range []struct {
		name  string
		age   time.Duration
		stays bool
	}{
		{"continued", 9 * testDay, false}, {"named", 9 * testDay, false}, {"young", 7*testDay + time.Hour, true},
		{"marked", 9 * testDay, true}, {"unrelated", 9 * testDay, true}, {"no moment", 9 * testDay, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newAuthor(t, 1, 8*blockSize)
			w.key, w.chain = Key{}, NewChainName("a", Key{})
			w.days(1)
			w.note(Facts{})
			old, facts := *w, Facts{Policy: schema.ArchiveRetention{Keep: 7 * testDay}, Former: []string{w.chain}}
			w.key, w.chain, w.now = sampleKey(t), NewChainName("a", sampleKey(t)), w.now.Add(c.age)
			o := Pruning{Now: w.now}
			switch c.name {
			case "marked":
				facts.Marks = map[string]string{"m": old.tip.At.String()}
			case "named":
				facts.Former, o.Chains, o.Policy = nil, facts.Former, facts.Policy
			case "unrelated":
				facts.Former, o.Policy = nil, facts.Policy
			}
			w.note(facts)
			if c.name != "no moment" {
				w.image(Day, pointInTime{})
			}
			_, err := w.open().Prune(t.Context(), o)
			must(t, err)
			if c.stays {
				must(t, restore(t, old.open(), timeline.PointInTime{}, old.tip.data))
			} else if left := w.open().OtherKeys; left != nil {
				t.Errorf("%q has not expired", left)
			}
		})
	}
}

// A command that lacks the new key does not delete the newest backup in favour of an older one.
func TestOldKeyPrunesNoNewerBranch(t *testing.T) {
	w := newAuthor(t, 1, 8*blockSize)
	w.key, w.chain = Key{}, NewChainName("a", Key{})
	w.note(Facts{})
	w.image(Backup, pointInTime{})
	old := *w
	w.key, w.chain = sampleKey(t), NewChainName("a", sampleKey(t))
	w.note(Facts{})
	w.days(1)
	old.now = w.now.Add(9 * testDay)
	if _, err := old.open().Prune(t.Context(), Pruning{Now: old.now, Chains: []string{w.chain}, Policy: schema.ArchiveRetention{Keep: testDay}}); err == nil {
		t.Error("the call is not refused")
	}
	must(t, restore(t, w.open(), timeline.PointInTime{}, w.tip.data))
}
