package plan

import (
	"errors"
	"strings"
	"testing"

	"mars/symlinktree"
)

// The device was enlarged while b was primary, and b learns that from another member. b has all data of the new part.
// Otherwise it could never become primary again.
func TestGrownElsewhere(t *testing.T) {
	tree := func(extra ...string) map[string]string {
		m := map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,50,0", "size": "8192",
			"version-000000002-b": version(2, "b", 50, v1)}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	big := func(f func(*Facts)) func(*Facts) {
		return func(x *Facts) { f(x); x.Size = 8192 }
	}
	after := func(f *Facts) { own(f); f.Recovered = true }
	for _, r := range []row{
		{"resize first", tree(), leading, "resize to 8192"},
		{"then the new part is complete", tree(), big(leading), "mark tail synced to 8192"},
		{"also after a restart", tree(), big(after), "mark tail synced to 8192"},
		{"nothing to do when that is recorded", tree("syncstatus-b", "8192"), big(leading), ""},
		{"not while the end of its log is unknown", tree(), big(own), "recover up to log-000000002-b,50 force=false"},
		{"not an invalidated replica", tree("syncstatus-b", "0"), big(after), "say:err-primary-inconsistent; replay true"},
		{"not a replica that is being synced", tree("syncsource-b", "a"), big(after), "say:err-primary-inconsistent; replay true"},
		{"not a replica in the log of another member", tree("replay-b", "log-000000001-a,100,0"), big(func(*Facts) {}), "say:err-primary-inconsistent; stop-fetch"},
	} {
		t.Run(r.name, r.run)
	}
}

// A member whose sync was complete before the device was enlarged has to sync the new part. One that has compared it
// since, or that follows another history, does not.
func TestInvalidateTail(t *testing.T) {
	const grown, cursor = "resource-r0/faked-a=grown,2048", "resource-r0/syncstatus-b=4096"
	for _, c := range []struct {
		name  string
		links []string // in this order
		want  string
	}{
		{"complete before", []string{cursor, grown}, "invalidate tail from 2048"},
		{"compared since", []string{grown, cursor}, ""},
		{"two members have enlarged the device", []string{cursor, grown, "resource-r0/faked-c=grown,1024"}, "invalidate tail from 1024"},
		{"it lacks the new part anyway", []string{cursor, "resource-r0/faked-a=grown,4096"}, ""},
		{"it has enlarged the device itself", []string{cursor, "resource-r0/faked-b=grown,2048"}, ""},
		{"fake-sync of a whole disk", []string{cursor, "resource-r0/faked-a=1"}, ""},
		{"no member is primary", []string{cursor, grown, "resource-r0/actual-a/is-primary=0"}, ""},
		{"a has finished the log before", []string{cursor, "resource-r0/version-000000002-a=" + version(2, "a", 10, version(1, "a", 90, "")), grown}, "stop-fetch; say:" + ReasonSplitBrain},
	} {
		tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b"})
		if err != nil {
			t.Fatal(err)
		}
		for path, v := range base {
			if err := tree.Set("resource-r0/"+path, v); err != nil {
				t.Fatal(err)
			}
		}
		for _, l := range c.links {
			path, v, _ := strings.Cut(l, "=")
			if err := errors.Join(tree.Delete(path), tree.Set(path, v)); err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		for _, a := range decide(tree.Snapshot(), "r0", caughtUpFacts()) {
			if m, ok := a.(Say); ok {
				got = append(got, "say:"+m.Key)
			} else {
				got = append(got, a.String())
			}
		}
		if g := strings.Join(got, "; "); g != c.want {
			t.Errorf("%s: %q, want %q", c.name, g, c.want)
		}
	}
}

// A member zeroes the new part of its disk, and stays a complete replica meanwhile.
func TestGrowByZeroes(t *testing.T) {
	tree := func(extra ...string) map[string]string {
		m := map[string]string{"actual-b/replica-size": "4096", "grow-to": "8192"}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	grown := func(extra ...string) map[string]string {
		return tree(append(extra, "grown-by-zeroes", "4096,8192", "size", "8192")...)
	}
	designated := []string{"primary", "b", "actual-a/is-primary", "0"}
	primary := append([]string{"replay-b", "log-000000002-b,50,0", "version-000000002-b", version(2, "b", 50, v1)}, designated...)
	zeroing := func(z ZeroingFact, more ...func(*Facts)) func(*Facts) {
		return func(f *Facts) {
			for _, change := range more {
				change(f)
			}
			f.Zeroing = z
		}
	}
	ready, half, failed := ZeroingFact{Ready: 8192}, ZeroingFact{Progress: 6144}, ZeroingFact{Failed: "the disk of r0 is too small"}
	const takesOver = "stop-fetch; replay false"
	for _, r := range []row{
		{"the primary keeps its size while it zeroes", tree(primary...), zeroing(half, leading), "say:inf-resize"},
		{"then it publishes the size", tree(primary...), zeroing(ready, leading), "publish size 8192 zeroed=true"},
		{"then it has the new part, without a declaration", grown(primary...), zeroing(ready, leading), "mark zeroed to 8192"},
		{"a secondary does not publish the size", tree(), zeroing(ready), ""},
		{"it does not copy the new part", grown(), zeroing(half), "say:inf-resize"},
		{"it reports a failure", grown(), zeroing(failed), "say:err-resize"},
		{"it has zeroed the new part, and waits for the layout record", grown(), zeroing(ready), ""},
		{"then its device grows", grown("syncstatus-b", "8192"), zeroing(ready), "resize to 8192"},
		{"a takeover waits for the new size", grown(designated...), nil, "say:inf-primary"},
		{"not if zeroing is slow", grown(designated...), zeroing(ZeroingFact{Slow: true}), takesOver},
		{"not if zeroing fails", grown(designated...), zeroing(failed), "say:err-resize; " + takesOver},
		{"the log shows that the old primary had grown", tree(designated...), zeroing(ZeroingFact{Ready: 8192, ReplayWaits: true}, func(f *Facts) { f.Ingested = 50 }),
			"publish size 8192 zeroed=true; say:inf-primary"},
		{"replay needs a part that cannot be zeroed", grown(designated...), zeroing(ZeroingFact{Failed: failed.Failed, ReplayWaits: true}), "say:err-resize; say:inf-primary"},
		{"the smaller size of a split brain does not win", tree("size", "2048", "grow-to", "2048"), nil, "publish size 4096 zeroed=false"},
	} {
		t.Run(r.name, r.run)
	}
}
