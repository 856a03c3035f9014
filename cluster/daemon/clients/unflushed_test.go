package clients

import (
	"errors"
	"log/slog"
	"testing"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

const address = "192.0.2.1"

// registryOfB returns the registry of the designated member b, and a function that sets links of its resource.
func registryOfB(t *testing.T) (*Registry, func(pairs ...string)) {
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "b", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	set := func(pairs ...string) {
		for ; len(pairs) > 0; pairs = pairs[2:] {
			if err := tree.Set("resource-r/"+pairs[0], pairs[1]); err != nil {
				t.Fatal(err)
			}
		}
	}
	set("data-a", "/a", "data-b", "/b", "data-c", "/c", "primary", "b", "actual-b/is-primary", "0")
	return New((&replica.Replica{Node: "b", Res: "r", Tree: tree, Log: log}).Init(), ""), set
}

// A failover in synchronous mode keeps the epoch, and refuses the clients of the old primary until they are admitted.
func TestFailoverRefusesUnflushed(t *testing.T) {
	g, set := registryOfB(t)
	const ofDisklessClient = "192.0.2.2"
	set("actual-a/sync-mode", "sync,1", "actual-a/client-"+address, "0", "actual-c/client-"+ofDisklessClient, "0", "todo-b/lossless", "1")
	last := logfile.Name{Seq: 1, Host: "a"}
	err := errors.Join(g.r.Tree.Set(schema.AcceptLoss.Of("r", "b").To(logfile.Position{Log: last})),
		g.r.Tree.Set(schema.OpenOrder.Of("r", "c").To(schema.Attachment{ID: 1})), g.BecomePrimary(last, logfile.Name{Seq: 2, Host: "b"}))
	if err != nil || g.validity().epoch != 0 {
		t.Fatalf("epoch %v, error %v", g.validity().epoch, err)
	}
	if g.Volume("").Admit(0, address) == nil {
		t.Error("the client of the old primary is admitted")
	}
	if err := g.Volume("").Admit(0, ofDisklessClient); err != nil {
		t.Errorf("the client of an opener: %v", err)
	}
	set("defaults/admit-clients", "1")
	if err := g.Volume("").Admit(0, address); err != nil {
		t.Errorf("after admit-clients: %v", err)
	}
}

// A failover finds the link lossless, also if the watcher has delivered only accept-loss so far.
func TestFailoverReadsItsOrders(t *testing.T) {
	g, set := registryOfB(t)
	marsadm, err := symlinktree.Open(g.r.Tree.Root(), symlinktree.Options{Node: "b", Log: g.r.Log})
	if err != nil {
		t.Fatal(err)
	}
	if err := marsadm.Set(schema.Lossless.Of("r", "b").To(true)); err != nil {
		t.Fatal(err)
	}
	set("todo-b/accept-loss", "log-000000001-a,0")
	if err := g.BecomePrimary(logfile.Name{Seq: 1, Host: "a"}, logfile.Name{Seq: 2, Host: "b"}); err != nil {
		t.Fatal(err)
	}
	if epoch := g.validity().epoch; epoch != 0 {
		t.Errorf("a takeover without a loss has begun the epoch %v", epoch)
	}
}

// If the old primary is dead, marsd also acts on the designation of a failover that has not written its other links. The
// client of the old primary is refused whichever of them are missing.
func TestEarlyFailoverRefusesUnflushed(t *testing.T) {
	for name, links := range map[string][]string{
		"only the designation": nil,
		"without accept-loss":  {"todo-b/lossless", "1"},
		"without lossless":     {"todo-b/accept-loss", "log-000000001-a,0"},
	} {
		t.Run(name, func(t *testing.T) {
			g, set := registryOfB(t)
			set("actual-a/is-primary", "1", "actual-a/sync-mode", "sync,1", "actual-a/client-"+address, "0")
			set(links...)
			if err := g.BecomePrimary(logfile.Name{Seq: 1, Host: "a"}, logfile.Name{Seq: 2, Host: "b"}); err != nil {
				t.Fatal(err)
			}
			if g.Volume("").Admit(0, address) == nil {
				t.Error("the client of the old primary is admitted")
			}
		})
	}
}

// A client continues after a kill of marsd and after an orderly reboot, but not after a power cut.
func TestPowerCutRefusesUnflushed(t *testing.T) {
	for _, event := range []string{"kill", "reboot", "power cut"} {
		g, set := registryOfB(t)
		if err := g.Volume("").Admit(0, address); err != nil {
			t.Fatal(err)
		}
		if event == "reboot" {
			g.Flushed()
		}
		if event != "kill" && g.addresses.boot().Exists(g.r.Tree) {
			set("local-b/unflushed-boot", "earlier")
		}
		if err := New(g.r, "").Volume("").Admit(0, address); (err != nil) != (event == "power cut") {
			t.Errorf("after a %s: error %v", event, err)
		}
	}
}

// A power cut refuses the client of an attachment only if its node was primary.
func TestPowerCutBesideAttachment(t *testing.T) {
	for _, role := range []string{"opener", "primary", "primary again"} {
		g, set := registryOfB(t)
		if role == "opener" {
			set("primary", "a")
		}
		err := errors.Join(g.r.Tree.Set(schema.OpenOrder.Of("r", "b").To(schema.Attachment{ID: 1})), g.Volume("").Admit(0, address))
		if role == "primary again" {
			g.Flushed()
			err = errors.Join(err, g.BecomePrimary(logfile.Name{Seq: 2, Host: "a"}, logfile.Name{Seq: 3, Host: "b"}))
		}
		if err != nil {
			t.Fatal(err)
		}
		if g.addresses.boot().Exists(g.r.Tree) {
			set("local-b/unflushed-boot", "earlier")
		}
		if err := New(g.r, "").Volume("").Admit(0, address); (err == nil) != (role == "opener") {
			t.Errorf("%s: error %v", role, err)
		}
	}
}

// Each change of a link starts the next round, so a round without news must write none.
func TestReportComesToRest(t *testing.T) {
	g, _ := registryOfB(t)
	if err := g.Volume("").Admit(0, address); err != nil {
		t.Fatal(err)
	}
	g.Report(true)
	before := g.r.Tree.Seq()
	g.Report(true)
	if g.r.Tree.Seq() != before {
		t.Error("a second report changes the tree")
	}
}
