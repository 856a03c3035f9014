package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// The code in admission*.go has the commands about the nodes of a cluster: joining, leaving, merging, keys and the
// secret.

// CreateCluster makes a new cluster of this one node. address may be empty. With invitedOnly, each further node needs a
// token.
func CreateCluster(ctx context.Context, s *control.Session, address string, invitedOnly bool) error {
	if rules.CreatedCluster(s.Tree, s.Host, address) && !s.Force {
		s.Done("the cluster of %s exists already", s.Host)
		return nil
	}
	if hosts := symlinktree.Hosts(s.Tree); len(hosts) > 0 && !s.Force {
		return refusal.Exists.New("this node is part of a cluster already; to start again use an empty root",
			"%s/ips has hosts: %s", s.Tree.Root(), rules.Words(hosts))
	}
	if uuid, ok := s.Tree.Get(schema.UUID.Path); ok {
		return refusal.Exists.New("a cluster keeps its identity for ever; to start again use an empty root",
			"there is a cluster already: uuid %s", uuid)
	}
	if err := symlinktree.ValidName(s.Host); err != nil {
		return refusal.Usage("host name: %v", err)
	}
	ip, err := ownAddress(ctx, s, address)
	if err != nil {
		return err
	}
	if err := ensureSecret(s); err != nil {
		return err
	}
	if err := s.Apply(rules.PlanCreateCluster(s.Host, ip, invitedOnly, s.Tree.Clock().Now())); err != nil {
		return err
	}
	s.Summarize("create a cluster with the node %s at %s", s.Host, ip)
	if invitedOnly {
		s.Done("cluster created: %s at %s. It admits only invited nodes", s.Host, ip)
		return nil
	}
	s.Done("cluster created: %s at %s. Next: start marsd here; on other nodes, with a copy of the secret: marsadm join-cluster %s %s",
		s.Host, ip, s.Host, input.ShellWord(ip))
	return nil
}

// JoinCluster makes this node a member of the cluster of peer. Both addresses may be empty. Without a token the node
// needs the cluster secret.
func JoinCluster(ctx context.Context, s *control.Session, peer, peerAddress, address, token string) error {
	in := rules.JoinInput{Host: s.Host, Peer: peer, PeerIP: peerAddress, Force: s.Force}
	if err := symlinktree.ValidName(in.Peer); err != nil {
		return refusal.Usage("PEER %q: %v", in.Peer, err)
	}
	if in.PeerIP != "" {
		if err := rules.CheckAddress(in.PeerIP); err != nil {
			return err
		}
	}
	if rules.JoinedCluster(s.Tree, in) && !s.Force {
		if known := schema.Address.Of(in.Host).Get(s.Tree); address != "" && !sameAddress(known, address) {
			s.Warn("%s keeps its address %s; to change it: marsadm lowlevel-set-host-ip %[1]s %[3]s", in.Host, known, input.ShellWord(address))
		}
		s.Done("%s is in the cluster of %s already", in.Host, in.Peer)
		return nil
	}
	if err := rules.CheckJoinCluster(s.Tree, in); err != nil {
		return err
	}
	var err error
	if !schema.Address.Of(in.Peer).Exists(s.Tree) && in.PeerIP == "" {
		if in.PeerIP, err = lookupHost(ctx, s, in.Peer); err != nil {
			return err
		}
	}
	if in.IP, err = ownAddress(ctx, s, address); err != nil {
		return err
	}
	if token != "" {
		err = redeemToken(ctx, s, in, token)
	} else {
		err = checkSecret(s)
	}
	if err != nil {
		return err
	}
	if !s.NoWait {
		if err := s.NeedDaemon(ctx); err != nil {
			if r, ok := errors.AsType[*refusal.Error](err); ok {
				r.Hint += "; or write the request now with --no-wait and start marsd afterwards"
			}
			return err
		}
	}
	s.Summarize("let %s join the cluster of %s", in.Host, in.Peer)
	if err := s.Apply(rules.PlanJoinCluster(s.Tree.Snapshot(), in)); err != nil {
		return err
	}
	if s.NoWait {
		// This command does not wait for the tree, so finishJoin cannot write these links later.
		if err := s.Apply(append([]change.Op{change.Set(schema.Address.Of(in.Host).To(in.IP))}, rules.HostDefaults(in.Host)...)); err != nil {
			return err
		}
		s.Done("request written. Next: start marsd; it joins the cluster of %s", in.Peer)
		return nil
	}
	if err := finishJoin(ctx, s, in); err != nil {
		return err
	}
	warnIfNotCalled(ctx, s, in.Peer)
	if address == "" {
		s.Inform("the other nodes call %s at %s; if that is wrong: marsadm lowlevel-set-host-ip %[1]s ADDRESS", in.Host, in.IP)
	}
	return nil
}

// finishJoin waits until marsd has fetched the tree of the peer. Then it writes the address of this node with a real
// stamp, which wins over the link of an older membership.
func finishJoin(ctx context.Context, s *control.Session, in rules.JoinInput) error {
	var again, refused time.Time
	where := s.Command + " " + in.Peer + " on " + in.Host
	err := s.Await(ctx, where, "the tree of "+in.Peer+" has arrived", []string{"", schema.AddressDir.Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			if now := s.Env.Clock(); now.After(again) {
				again = now.Add(time.Second)
				// A request that fails is repeated a second later.
				_, _ = s.Pull(in.Peer), s.Trigger(control.ExchangeChanges)
			}
			uuid, ok := t.Get(schema.UUID.Path)
			arrived := ok && uuid != symlinktree.AnyUUID
			trouble, reason := joinProblem(s, t, in)
			switch now := s.Env.Clock(); {
			case arrived || joinRefused(s, t, in, reason) == nil:
				refused = time.Time{}
			case refused.IsZero():
				refused = now
			case now.Sub(refused) > refusalGrace:
				return true, trouble
			}
			return arrived, trouble
		})
	if err == nil && !refused.IsZero() {
		t := s.Tree.Snapshot()
		_, reason := joinProblem(s, t, in)
		return joinRefused(s, t, in, reason)
	}
	if late, ok := errors.AsType[*refusal.TimeoutError](err); ok {
		late.Hint = fmt.Sprintf("with the right address: marsadm join-cluster %s ADDR; to cancel: marsadm leave-cluster", in.Peer)
	}
	if err != nil {
		return err
	}
	batch := append([]change.Op{change.Set(schema.Address.Of(in.Host).To(in.IP))}, rules.HostDefaults(in.Host)...)
	if err := s.Apply(batch); err != nil {
		return err
	}
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	uuid := schema.UUID.Get(s.Tree)
	s.Done("joined the cluster %s", uuid)
	if trust.IsBackup(s.Tree, in.Host) {
		s.Inform("%s is a backup node, and may store: %s", in.Host, rules.Words(schema.Backup.Of(in.Host).Get(s.Tree)))
	}
	if known := schema.Address.Of(in.Peer).Get(s.Tree); in.PeerIP != "" && !sameAddress(known, in.PeerIP) {
		s.Warn("%s was reached at %s, but its address in the cluster is %s. "+
			"If other nodes cannot reach that, as behind NAT: marsadm lowlevel-set-host-ip %s %s",
			in.Peer, in.PeerIP, known, in.Peer, input.ShellWord(in.PeerIP))
	}
	for _, r := range status.ResourcesOf(s.Tree, in.Host) {
		s.Warn("%s was a member of %s before. It does not use its disk until you say what that holds: marsadm why %s", in.Host, r, r)
	}
	return nil
}

// sameAddress reports whether two values of ips/ip-H are the same address.
func sameAddress(a, b string) bool {
	x, err := symlinktree.ParseAddr(a, transport.DefaultPort)
	y, yerr := symlinktree.ParseAddr(b, transport.DefaultPort)
	return err == nil && yerr == nil && x == y
}

// refusalGrace is how long a join has to be refused before join-cluster fails: the message can be that of an earlier
// attempt, and marsd needs up to a second to read a changed secret.
const refusalGrace = 4 * time.Second

// joinRefused returns an error if the join cannot work before the operator changes something.
func joinRefused(s *control.Session, t symlinktree.Reader, in rules.JoinInput, reason message.Reason) error {
	const again = ", and run the same command again; to cancel: marsadm leave-cluster"
	addr := schema.Address.Of(in.Peer).Get(t)
	switch connection := reason.Code; {
	case connection == message.KeyRejected:
		return refusal.New(fmt.Sprintf("if this machine replaces it, on %s: marsadm set-key %s %s",
			in.Peer, in.Host, input.ShellWord(reason.Arg(message.NodeKey)))+again,
			"%s refuses %s: the cluster has a node of that name with another key", in.Peer, in.Host)
	case connection == message.NotInvited:
		return refusal.New(fmt.Sprintf("on %s: marsadm invite %s prints the command to run here", in.Peer, in.Host),
			"%s refuses %s: its cluster admits only invited nodes", in.Peer, in.Host)
	case connection == message.OtherRelease:
		return refusal.New("upgrade marsd on "+reason.Arg(message.Older)+again, "%s runs version %s: %v", in.Peer,
			reason.Arg(message.Version), transport.ErrRelease)
	case connection == message.WrongSecret:
		hint := "give the secret of the cluster in MARS_SECRET"
		if file, inline := SecretSource(s); !inline {
			hint = fmt.Sprintf("copy the secret of %s to %s:%s", in.Peer, in.Host, file)
		}
		return refusal.New(hint+again, "%s refuses %s: their cluster secrets differ", in.Peer, in.Host)
	case in.PeerIP != "" && !sameAddress(addr, in.PeerIP) && connection != "":
		return refusal.New(fmt.Sprintf("on %s: marsadm lowlevel-set-host-ip %s %s", in.Peer, in.Peer, input.ShellWord(in.PeerIP))+again,
			"%s answers at %s, but its cluster has the address %s for it, and %s cannot connect to that one",
			in.Peer, in.PeerIP, addr, in.Host)
	}
	return nil
}

// joinProblem returns what marsd reports about a join that has not worked yet, and the reason if the connection fails.
func joinProblem(s *control.Session, t *symlinktree.Snapshot, in rules.JoinInput) (text string, connection message.Reason) {
	own := message.OfNode(in.Host)
	addr := schema.Address.Of(in.Peer).Get(t)
	switch why, secret := own.Get(t, message.KeyConnection+in.Peer), own.Get(t, message.KeySecret).Text; {
	case secret != "":
		return "marsd says: " + secret, connection
	case !s.Contact(t, s.Node).Within(status.FreshAge):
		return "marsd has stopped: its last log lines tell why", connection
	case why.Text != "":
		return "marsd says: " + why.Text, why.Reason
	}
	return fmt.Sprintf("marsd has not reached %s at %s yet; check address, secret and firewall", in.Peer, addr), connection
}

// LeaveCluster takes the host out of the cluster, or cancels a pending JoinCluster.
func LeaveCluster(ctx context.Context, s *control.Session) error {
	if rules.JoinPending(s.Tree) {
		if err := s.Apply(rules.PlanCancelJoin(s.Tree.Snapshot(),
			append(rules.AddressPaths(s.Tree), schema.UUID.Path, schema.Backup.Of(s.Node).Path))); err != nil {
			return err
		}
		s.Done("the request to join a cluster is cancelled")
		return nil
	}
	if rules.LeftCluster(s.Tree, s.Host, s.Node) {
		s.Done("%s is not a member of the cluster any more", s.Host)
		return exclude(s, s.Host) // it may have deleted only its address
	}
	if err := rules.CheckLeaveCluster(s.Tree, s.Host, s.Force); err != nil {
		return err
	}
	begun := s.Tree.Clock().Now()
	if _, err := s.WaitCluster(ctx, "", control.ExchangeChanges); err != nil && !s.Force {
		return err
	}
	if err := rules.CheckLeaveCluster(s.Tree, s.Host, s.Force); err != nil {
		return err
	}
	// With --force: the host must not stay a member of resources, because the others would keep their logs for it.
	resources := status.ResourcesOf(s.Tree, s.Host)
	for _, r := range resources {
		if err := checkSilent(s.For(r), begun); err != nil {
			return err
		}
	}
	if failover.IsVoter(s.Tree, s.Host) {
		s.Warn("%s is a voter, and its vote is missing until marsadm apply FILE or marsadm set-voters replaces it", s.Host)
	}
	if s.Host != s.Node { // first, so that the host cannot set its links again
		if err := exclude(s, s.Host); err != nil {
			return err
		}
	}
	for _, r := range resources {
		if err := removeMember(ctx, s.For(r)); err != nil {
			return err
		}
		s.Units.Remove(ctx, s.For(r))
		s.Done("%s has left %s", s.Host, r)
	}
	// The note that the host leaves cleanly comes first: once its address is gone, the other nodes accept no links from
	// it.
	batch := append([]change.Op{change.Delete(schema.OldDeleted.Of(s.Host).Path)},
		rules.PlanLeaveCluster(s.Tree.Snapshot(), s.Host, s.Node)...)
	if err := s.Apply(batch); err != nil {
		return err
	}
	ctx, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if _, err := s.WaitCluster(ctx, "", control.ExchangeChanges); err != nil {
		s.Warn("%s has left, but not every peer has confirmed it yet: %v", s.Host, err)
	}
	s.Done("%s has left the cluster", s.Host)
	return nil
}
