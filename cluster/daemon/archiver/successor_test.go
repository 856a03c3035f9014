package archiver

import (
	"slices"
	"testing"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store/storetest"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// withTarget returns the archiver of a node c that has the target t.
func withTarget(t *testing.T, n archive.Named) *Archiver {
	root := t.TempDir()
	tree, err := symlinktree.Open(root, symlinktree.Options{Node: "c", Create: true, Passive: true})
	if err != nil {
		t.Fatal(err)
	}
	replica := &replica.Replica{Node: "c", Res: "r0", Root: root, Tree: tree, FS: vfs.OS}
	a := &Archiver{r: replica, cfg: Config{Now: time.Now, SecretDir: t.TempDir()}}
	if _, err := a.named().Store(t.Context(), "t", n, time.Now); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestTargetConfirmsHandover(t *testing.T) {
	root, dir, policy := t.TempDir(), archive.ResourceDir("r0", ""), schema.ArchiveRetention{Keep: 7 * day}
	a := withTarget(t, archive.Named{Address: root})
	noted := func(host string, former ...string) string {
		chain, name := archive.NewChainName(host, archive.Key{}), archive.Name{State: archive.NewID(1), Kind: archive.Note, Time: time.Now()}
		data, err := archive.NewBuilder(archive.Key{}).Finish(dir+"/"+chain, &name, archive.Header{Facts: &archive.Facts{Policy: policy, Former: former}})
		if err == nil {
			err = vfs.WriteFile(vfs.OS, root+"/"+dir+"/"+chain+"/"+name.String(), data, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		return chain
	}
	other, earlier := noted("a"), noted("d")
	own := noted("b", earlier)
	for _, first := range []string{own, other, archive.NewChainName("b", archive.Key{})} {
		l := handover{Settings: settings{Target: root, Dir: dir, Policy: schema.ArchiveRetention{Keep: time.Hour, Lock: day}, Former: []string{first, other}}}
		err := a.confirm(t.Context(), "b", &l)
		if s := l.Settings; (err == nil) != (first == own) || (err == nil && (s.Policy != policy || !slices.Equal(s.Former, []string{own, earlier}))) {
			t.Errorf("b names %s: %+v, %v", first, s, err)
		}
	}
}

func TestTargetLimitsDesiredLock(t *testing.T) {
	a := withTarget(t, archive.Named{Address: storetest.Target, Access: archive.Access{Credentials: storetest.NewServer(t).Credentials()}, MaxLock: 7 * day})
	for _, c := range []struct {
		address                    string
		present, policyState, want time.Duration
	}{
		{storetest.Target, 0, 7 * day, 7 * day},
		{storetest.Target, 0, 3000 * day, 7 * day},
		{storetest.Target, 30 * day, 3000 * day, 30 * day},
		{"s3://other/mars", 0, day, 0},
	} {
		s := settings{Target: c.address, Policy: schema.ArchiveRetention{Lock: c.policyState}}
		if err := a.limitLock(&s, "t", c.present); s.Policy.Lock != c.want || (err == nil) != (c.want == c.policyState) {
			t.Errorf("%+v: %v, %v", c, s.Policy.Lock, err)
		}
	}
}
