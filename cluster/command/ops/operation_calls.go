package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// callTimeout is the time in which a peer connects to a new or restarted node, or publishes its failure.
const callTimeout = 8 * time.Second

// warnIfNotCalled waits until another node has connected to this one, which has just joined the cluster of peer. It
// warns if none does.
func warnIfNotCalled(ctx context.Context, s *control.Session, peer string) {
	if s.DryRun {
		return
	}
	ctx, cancel := s.Within(ctx, min(callTimeout, s.Timeout/2))
	defer cancel()
	dirs := []string{schema.LocalDir.Of(s.Node).Path}
	err := s.Await(ctx, s.Command+" on "+s.Node, peer+" has connected to "+s.Node, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		return schema.Called.Of(s.Node).Get(t), "no connection yet"
	})
	if _, late := errors.AsType[*refusal.TimeoutError](err); late {
		s.Warn("%s", notCalled(s, peer))
	}
}

// warnIfNotCallable warns of a new replica on a node to which the primary cannot connect.
func warnIfNotCallable(s *control.Session) {
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	c := s.Status()
	if message.OfNode(primary).Get(s.Tree, message.KeyConnection+s.Host).Text == "" || c.Silent(primary) {
		return
	}
	justStarted := c.Age(schema.Alive.Of(s.Host).Read(s.Tree).Stamp) < callTimeout
	if justStarted && schema.Called.Of(s.Host).Get(s.Tree) {
		return // the failure is probably from the time before
	}
	s.Warn("%s", notCalled(s, primary))
}

func notCalled(s *control.Session, peer string) string {
	address := schema.Address.Of(s.Host).Get(s.Tree)
	return fmt.Sprintf("%s cannot connect to %s (%s), and replication needs both directions. Open or forward %s to %[2]s, "+
		"or set another address: marsadm lowlevel-set-host-ip %[2]s ADDR", peer, s.Host, address, status.DataPort(address))
}
