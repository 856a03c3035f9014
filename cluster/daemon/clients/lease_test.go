package clients

import (
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/logfile"
)

// A primary keeps synchronous mode only while a member can rely on its lease.
func TestIdleClientDelaysWeakerMode(t *testing.T) {
	inForce := map[string]string{
		"idle cut async":                            "sync,1",
		"idle cut async renewal renewal":            "sync,1",
		"idle cut async restart":                    "sync,1",
		"idle cut restart-without-link async":       "sync,1",
		"idle cut async request-ends restart":       "sync,1",
		"idle cut lease-expires restart idle async": "async", // a restart renews no lease
		"idle cut reboot lease-expires async":       "async",
		"sync,2 idle cut sync,1":                    "sync,2",
		"idle cut sync,2":                           "sync,2",
		"idle cut async lease-expires":              "async",
		"idle cut lease-expires async":              "async",
		"idle async round":                          "async", // b has returned the lease
		"idle restart-without-link async round":     "async",
		"sync,2 idle sync,1 round":                  "sync,1",
		"idle write cut async":                      "async", // the client is not idle
		"voters round round idle cut async":         "async",
		"idle async round sync,1 round cut async":   "sync,1",
	}
	forStories(t, "sync,1 write flush", inForce, func(t *testing.T, s *story, want string) {
		if got := s.registry.modeInForce().String(); got != want {
			t.Errorf("the mode in force is %s, want %s", got, want)
		}
	})
}

// The worker of a cut-off primary is woken when it may change its mode, and that of a secondary for each renewal.
func TestIdleClientLeaseWakesWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, "sync,1 write flush idle cut async")
		start := time.Now()
		request := schema.LeaseRequest.Of("r", "b")
		for first := request.Get(s.b.Tree); request.Get(s.b.Tree) == first; s.successor.Report(false) {
			<-s.b.Woken()
		}
		if waited := time.Since(start); waited > leaseRenewal {
			t.Errorf("b has renewed its request after %v", waited)
		}
		for s.registry.LeasedMembers() > 0 {
			<-s.a.Woken()
		}
		if waited := time.Since(start); waited > failover.ClientLease {
			t.Errorf("a has kept its mode for %v", waited)
		}
	})
}

// A member that was lost together with the old primary does not delay the next mode of the new one.
func TestIdleClientLeasesEndWithFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := play(t, "sync,1 write flush join-c idle cut")
		s.must(s.b.Tree.Set(schema.LeaseRequest.Of("r", "c").To(stampOf(time.Now()))))
		s.successor.Report(false)
		s.failOver()
		s.set(s.b, "actual-b/sync-mode", "sync,1")
		s.successor.log = &fakeLog{end: logfile.Position{Log: logfile.Name{Seq: 2, Host: "b"}}}
		s.successor.Report(true)
		s.step("idle")
		s.successor.Report(true)
		if !s.successor.flushedAt().Exists(s.b.Tree) || s.successor.LeasedMembers() != 0 {
			t.Errorf("b promises %+v, and waits for %d members", s.successor.flushedAt().Get(s.b.Tree), s.successor.LeasedMembers())
		}
	})
}

// The old primary can answer a client again when the lease has expired, also after the failover.
func TestIdleClientMustReconnect(t *testing.T) {
	restart := func(s *story) { s.step("restart-b") }
	expire := func(s *story) { s.step("lease-expires") }
	writeAtOld := func(s *story) { s.continueWith("async lease-expires write") }
	connect := func(s *story) { s.wantContinues(true) }
	disconnect := func(s *story) { s.successor.Volume("").Release(0, address, true) }
	rewind := func(s *story) { s.must(s.successor.NewEpoch()) }
	admit := func(s *story) { s.must(s.b.Tree.Set(schema.AdmitClients.Of("r").To(true))) }
	laterDeadline := func(s *story) { s.must(s.successor.limitInherited(time.Now().Add(time.Minute))) }
	for name, c := range map[string]struct {
		steps     []func(*story)
		continues bool
	}{
		"after a restart":               {[]func(*story){restart}, true},
		"again after the lease":         {[]func(*story){connect, disconnect, expire}, true},
		"after admit-clients":           {[]func(*story){expire, admit}, true},
		"late":                          {[]func(*story){expire}, false},
		"late, after a restart":         {[]func(*story){restart, expire, restart}, false},
		"late, after another failover":  {[]func(*story){expire, laterDeadline}, false},
		"after a write at the old node": {[]func(*story){writeAtOld}, false},
		"after a rollback":              {[]func(*story){rewind}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := play(t, "sync,1 write flush idle cut")
				s.failOver()
				for _, step := range c.steps {
					step(s)
					s.successor.Report(true)
				}
				_, listed := schema.RefusedClients.Of("r", "b").Lookup(s.b.Tree)
				if listed == c.continues {
					t.Errorf("b lists the client as refused: %v", listed)
				}
				s.wantContinues(c.continues)
			})
		})
	}
}
