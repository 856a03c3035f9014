package volume_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/logrecord"
	"mars/internal/format/volume"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestRemovalsFit: all volumes of the longest layout can be removed while a member still has them.
func TestRemovalsFit(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	names := []string{volume.First, "a", "b", "c", "wal"}
	for range 20 {
		l := volume.Plain(4096)
		for next := l; len(next.String()) <= volume.MaxText; {
			name := names[random.IntN(len(names))]
			l, next = next, next.Grow(name, next.SizeOf(name)+int64(4096)<<random.IntN(30))
		}
		own := l
		for i, name := range names[1:] {
			log := logrecord.Name{Seq: i + 1, Host: strings.Repeat("h", 63)}
			own = own.Remove(name)
			l = own.Dated(l, log, func(int64, int64) bool { return true })
			if err := symlinktree.ValidNewValue(l.String()); err != nil {
				t.Fatal(err)
			}
			if parsed, err := volume.Parse(l.String()); !slices.Equal(parsed, l) || !l.Same(own) {
				t.Fatalf("%s is read as %s (%v), want the volumes %s", l, parsed, err, own)
			}
		}
	}
}

func TestShortForms(t *testing.T) {
	const long, short = ":1073741824+-log-000000007-a:4096+:4096+-log-000000007-a:4096", ":1G+-log-000000007-a:4096+:4096+=:4096"
	if l, err := volume.Parse("volumes=" + long); l.String() != "volumes="+short {
		t.Errorf("got %s, %v", l, err)
	}
	for _, bad := range []string{"=:4096", "a:G", "a:0G", "a:-1G", "a:17179869185G"} {
		if l, err := volume.Parse("volumes=:4096+" + bad); err == nil {
			t.Errorf("%s is read as %s", bad, l)
		}
	}
}
