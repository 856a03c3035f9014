package setup

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/transport"
)

func (r *run) inspectCluster(ctx context.Context) (string, error) {
	t, in := r.s.Tree, r.invitation
	switch {
	case in != nil && in.Node != r.node:
		return "", refusal.New(r.inviteAgain(), "this invitation is for %s, and this node is %s", in.Node, r.node)
	case in == nil && rules.JoinPending(t):
		return "", refusal.New("add --join, or cancel that: marsadm leave-cluster", "%s has begun to join a cluster", r.node)
	case in != nil && r.inCluster() && !schema.UUID.Is(t, in.Cluster) && !schema.MergedUUID.Of(in.Cluster).Exists(t):
		return "", refusal.Exists.New(fmt.Sprintf("if that has no data: stop marsd, empty %s, and delete %s", r.root, r.secretFile())+thenRepeat,
			"%s is in another cluster than %s", r.node, in.Peer)
	case r.inCluster() && !schema.Address.Of(r.node).Exists(t):
		return "", refusal.New("correct the host name; or, if the node has left, stop marsd and empty "+r.root,
			"%s has a cluster without a node %s", r.root, r.node)
	}
	address, err := r.findAddress(ctx)
	switch {
	case err != nil:
		return "", err
	case r.inCluster() && schema.Address.Of(r.node).Is(t, address) && !r.joinUnfinished():
		return "", nil
	case r.inCluster():
		return fmt.Sprintf("publish the address %s of %s", address, r.node), nil
	case in == nil:
		return fmt.Sprintf("create a cluster, as %s at %s", r.node, address), nil
	}
	return fmt.Sprintf("join the cluster of %s, as %s at %s", in.Peer, r.node, address), nil
}

// joinUnfinished reports whether the tree has arrived after the end of the command that has asked for it.
func (r *run) joinUnfinished() bool { return !schema.SyncLimit.Of(r.node).Exists(r.s.Tree) }

func (r *run) enterCluster(ctx context.Context) error {
	address, err := r.findAddress(ctx)
	switch {
	case err != nil:
		return err
	case r.inCluster():
		if err := ops.SetHostIP(ctx, r.s, r.node, address); err != nil || !r.joinUnfinished() {
			return err
		}
		return r.s.Apply(rules.HostDefaults(r.node))
	case r.invitation == nil:
		return ops.CreateCluster(ctx, r.s, address, true)
	}
	if err := r.s.NeedDaemon(ctx); err != nil {
		return refusal.New(seeJournal+thenRepeat, "%v", err)
	}
	in := r.invitation
	err = ops.JoinCluster(ctx, r.s, in.Peer, in.Address, address, in.Token)
	if err == nil || refusal.CodeOf(err) != refusal.Precondition {
		return err
	}
	if r.redeemed() { // the token has expired since
		return ops.JoinCluster(ctx, r.s, in.Peer, in.Address, address, "")
	}
	return refusal.New(r.inviteAgain(), "%v", err)
}

// redeemed reports whether the inviting node has accepted a token of this one.
func (r *run) redeemed() bool {
	_, err := transport.LoadSecret(r.secretFile())
	return err == nil && schema.Key.Of(r.invitation.Peer).Exists(r.s.Tree)
}

func (r *run) secretFile() string { return identityOf(r.s)["secret"] }

func (r *run) inviteAgain() string {
	return fmt.Sprintf("get a new line on %s: marsadm setup --invite %s=%s", r.invitation.Peer, r.node, input.ShellWord(cmp.Or(r.Site, r.node)))
}

// findAddress returns the address of this node: the given one, that in the cluster, that of the setting bind, the one
// that reaches the inviting node, or the only one of the machine or of its name.
func (r *run) findAddress(ctx context.Context) (string, error) {
	own, err := r.s.Env.Addresses()
	if err != nil {
		return "", err
	}
	bind := r.bind()
	if r.Address != "" {
		if err := rules.CheckAddress(r.Address); err != nil {
			return "", err
		}
		if ip := endpoint(r.Address).Addr(); !ip.IsLoopback() && !slices.Contains(own, ip.String()) {
			r.warn("%s is no address of this machine: unless NAT forwards it, correct --ip", ip)
		}
	}
	if in := r.invitation; in != nil && !r.inCluster() {
		from, err := r.dial(ctx, dataPort(endpoint(in.Address)))
		if err != nil {
			return "", closedPort(r.node, in.Peer, in.Address, err)
		}
		own = []string{from}
	}
	switch {
	case r.Address != "":
		own = []string{r.Address}
	case r.inCluster():
		return schema.Address.Of(r.node).Get(r.s.Tree), nil
	case bind.IsValid() && !bind.Addr().IsUnspecified():
		own = []string{bind.Addr().String()}
	case len(own) > 1:
		named, _ := r.s.Env.Lookup(ctx, r.node) // an unknown name narrows nothing
		own = narrow(own, func(a string) bool { return slices.Contains(named, a) })
		own = narrow(own, func(a string) bool { return !strings.Contains(a, ":") })
	}
	if len(own) != 1 {
		return "", refusal.New("add --ip ADDRESS with the one that the other nodes reach", "this machine has %d addresses: %v", len(own), own)
	}
	if ip, err := netip.ParseAddr(own[0]); err == nil && bind.IsValid() && bind.Port() != transport.DefaultPort {
		return netip.AddrPortFrom(ip, bind.Port()).String(), nil
	}
	return own[0], nil
}

// narrow returns the preferred addresses, if there are any.
func narrow(list []string, preferred func(string) bool) []string {
	if some := lists.Filter(list, preferred); some != nil {
		return some
	}
	return list
}

// bind returns where marsd listens for gossip. The result is invalid if the setting has a host name.
func (r *run) bind() netip.AddrPort {
	text := r.settings.values["bind"]
	if text == "" || strings.LastIndex(text, ":") == 0 {
		text = net.IPv4zero.String() + text
	}
	return endpoint(text)
}

// endpoint reads ADDR[:PORT]. The result is invalid for other texts.
func endpoint(address string) netip.AddrPort {
	if ip, err := netip.ParseAddr(address); err == nil {
		return netip.AddrPortFrom(ip, transport.DefaultPort)
	}
	at, _ := netip.ParseAddrPort(address)
	return at
}

func dataPort(gossip netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(gossip.Addr(), gossip.Port()+1)
}
