package cluster

import (
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// newReplicatedPair returns the primary of r0 and its secondary.
func newReplicatedPair(t *testing.T) (a, b *testNode) {
	a, b = newPair(t, nil)
	a.create("r0")
	a.device("r0").Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	return a, b
}

// keepsWaitingFor fails unless the node says that it waits for members, and serves nothing for a minute of fake time.
func (n *testNode) keepsWaitingFor(members string) {
	n.t.Helper()
	waits := func() bool {
		if serves(n) {
			n.t.Fatalf("%s serves without news of %s", n.name, members)
		}
		why := message.Of("r0", n.name).Get(n.node.tree, message.KeyPrimary).Reason
		return why.Code == message.AwaitsContact && why.Arg(message.Members) == members
	}
	n.await("waits for "+members, waits)
	time.Sleep(time.Minute)
	if !waits() {
		n.t.Fatalf("%s does not wait for %s any more", n.name, members)
	}
}

// consentToStart writes the link of marsadm primary --yes.
func (n *testNode) consentToStart() {
	n.edit(func(tr *symlinktree.Tree) error { return tr.Touch(schema.StartAlone.Of("r0", n.name).To(true)) })
}

func (n *testNode) awaitServing() {
	n.t.Helper()
	n.await("serves", func() bool { return serves(n) })
}

// A replaced primary starts while its successor is down. It never serves its old data.
func TestReplacedPrimaryWaits(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b := newReplicatedPair(t)
		a.stop()
		b.put("resource-r0/primary", "b")
		b.device("r0").Close()
		b.stop()
		a.start()
		a.keepsWaitingFor("b")
		b.start()
		a.await("follows", func() bool { return settled(b, a, "r0") })
	})
}

func TestEndOfStartWait(t *testing.T) {
	for name, end := range map[string]func(a, b *testNode){
		"force":                 func(a, _ *testNode) { a.force() },
		"contact":               func(_, b *testNode) { b.start() },
		"consent":               func(a, _ *testNode) { a.consentToStart() },
		"the member is removed": func(a, _ *testNode) { a.put(schema.Disk.Of("r0", "b").Path, symlinktree.Deleted) },
		"the time limit": func(a, _ *testNode) {
			a.stop()
			a.cfg.StartAloneAfter = 2 * time.Minute
			a.start()
			a.keepsWaitingFor("b")
			time.Sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fakeTime(t, func(t *testing.T) {
				a, b := newReplicatedPair(t)
				a.consentToStart() // it does not count for a later start
				a.stop()
				b.stop()
				a.start()
				a.keepsWaitingFor("b")
				end(a, b)
				a.awaitServing()
			})
		})
	}
}

// A member that has stopped before the primary is not awaited, unless a failover to it needs no consent.
func TestStartWaitForStoppedMember(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string // the sync modes that are set before and after the stop of the member
		waits         bool
	}{
		"asynchronous":                   {},
		"semi-synchronous":               {before: "near,1,50"},
		"synchronous":                    {before: "sync,1", waits: true},
		"the member has missed a change": {before: "sync,1", after: "async", waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			fakeTime(t, func(t *testing.T) {
				a, b := newReplicatedPair(t)
				mode := schema.SyncMode.Of("r0").Path
				if c.before != "" {
					a.put(mode, c.before)
					b.awaitLink(mode, c.before)
				}
				b.stop()
				a.awaitLink("actual-b/alive", "0")
				if c.after != "" {
					a.put(mode, c.after)
				}
				a.stop()
				a.start()
				if c.waits {
					a.keepsWaitingFor("b")
				} else {
					a.awaitServing()
				}
			})
		})
	}
}

// A third node passes on the last heartbeat of a member that has failed since. That is no news of this member.
func TestStoredHeartbeatEndsNoStartWait(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, _, c, dev := newTrio(t)
		dev.Close()
		a.stop()
		time.Sleep(time.Second)
		c.kill()
		a.start()
		a.keepsWaitingFor("c")
		c.start()
		a.awaitServing()
	})
}

// A third node can tell that a member has stopped without having been promoted.
func TestThirdNodeEndsStartWait(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b, c, dev := newTrio(t)
		dev.Close()
		a.stop()
		c.stop()
		b.awaitLink("actual-c/alive", "0")
		a.start()
		a.awaitServing()
	})
}

// A reload does not begin the wait. The test needs real sockets, because only these can be handed over.
func TestNoStartWaitAfterReload(t *testing.T) {
	t.Parallel()
	a, b := newReplicatedPair(t)
	b.kill()
	a.reload()
	a.awaitServing()
}

// A reload does not end the wait either.
func TestStartWaitOutlastsReload(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b := newReplicatedPair(t)
		b.kill()
		a.stop()
		a.start()
		a.keepsWaitingFor("b")
		a.reload()
		a.keepsWaitingFor("b")
	})
}

// A demotion and a new designation are no consent.
func TestStartWaitOutlastsDemotion(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a, b := newReplicatedPair(t)
		a.stop()
		b.stop()
		a.start()
		a.keepsWaitingFor("b")
		a.put("resource-r0/primary", symlinktree.NoHost)
		a.awaitLink("resource-r0/actual-a/msg-inf-primary", "OK")
		a.put("resource-r0/primary", "a")
		a.keepsWaitingFor("b")
	})
}
