package setup

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	clockTolerance = 5 * time.Second // as in marsd
	setClock       = "timedatectl set-ntp true"
	dialTimeout    = 5 * time.Second
	peerCheck      = "check the ports and clocks of the nodes"
)

// checkClock refuses a clock that is far off before the join, because the stamps of all nodes follow the fastest clock.
func (r *run) checkClock(context.Context) (string, error) {
	switch in, now := r.invitation, r.s.Env.Now(); {
	case in == nil || r.inCluster() || r.redeemed():
	case in.Made.Sub(now) > clockTolerance:
		return "", refusal.New("on the node with the wrong clock: "+setClock+"; if that is "+in.Peer+", "+r.inviteAgain(),
			"the clock of %s is at least %v behind that of %s", r.node, in.Made.Sub(now).Round(time.Second), in.Peer)
	case now.After(in.Expires):
		return "", refusal.New(r.inviteAgain()+"; or on the node with the wrong clock: "+setClock,
			"the invitation has expired %v ago, or the clock of %s is ahead of that of %s", now.Sub(in.Expires).Round(time.Second), r.node, in.Peer)
	}
	if !r.synchronised() {
		r.warn("the clock of %s is not synchronised: run %s", r.node, setClock)
	}
	return "", nil
}

// checkDriver leaves the loading to marsd, which also refuses to start without a driver that its settings name.
func (r *run) checkDriver(ctx context.Context) (string, error) {
	if r.inCluster() && len(r.settings.pools) > 0 { // the first setup has warned
		return "", nil
	}
	loaded := slices.ContainsFunc([]string{"nbd", "ublk_drv"}, func(name string) bool {
		_, err := os.Stat(filepath.Join(r.modules, name))
		return err == nil
	})
	if !loaded && cmp.Or(r.settings.values["block-device"], "auto") == "auto" && r.call(ctx, "modprobe", "--dry-run", "nbd") != nil {
		r.warn("the kernel has no driver for /dev/mars/RES: install its module nbd and restart marsd, " +
			"or run marsadm attach-fuse RES on each member of a resource. A resource with the key mount or filesystem needs neither")
	}
	return "", nil
}

// checkOwnPorts relies on marsd to listen only when it has a cluster.
func (r *run) checkOwnPorts(context.Context) (string, error) {
	if schema.UUID.Exists(r.s.Tree) || !r.bind().IsValid() {
		return "", nil
	}
	for _, at := range []netip.AddrPort{r.bind(), dataPort(r.bind())} {
		l, err := net.Listen("tcp", at.String())
		if err != nil {
			return "", refusal.InUse.New("free that port, or change bind in "+r.settings.file+thenRepeat, "marsd cannot use its port: %v", err)
		}
		l.Close()
	}
	return "", nil
}

// dial tries a TCP port, and returns the address from which this machine reaches it.
func (r *run) dial(ctx context.Context, to netip.AddrPort) (from string, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := r.s.Env.Dial(ctx, "tcp", to.String())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	from, _, err = net.SplitHostPort(conn.LocalAddr().String())
	return from, err
}

func closedPort(from, to, address string, cause any) error {
	at := endpoint(address)
	return refusal.New(fmt.Sprintf("open the ports %d (TCP, UDP) and %d (TCP) from %s to %s, and check that marsd runs there; "+
		"if the address is wrong, on %[4]s: marsadm setup --ip ADDRESS", at.Port(), at.Port()+1, from, to)+thenRepeat,
		"%s cannot reach %s at %s: %v", from, to, dataPort(at), cause)
}

func (r *run) peers() []string { return rules.PeersOf(r.s.Tree, "", r.node) }

// inspectPeers does not let the fault of another node keep a member from inviting one.
func (r *run) inspectPeers(context.Context) (string, error) {
	if r.invitation == nil && (len(r.peers()) == 0 || len(r.invitees()) > 0) {
		return "", nil
	}
	return peerCheck, nil
}

// checkPeers waits until each peer has connected to this node, or has had the time to report its failure.
func (r *run) checkPeers(ctx context.Context) error {
	if err := r.s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	begun := r.s.Tree.Clock().Now()
	for end := time.Now().Add(r.peerTimeout); ; {
		if _, err := r.s.Tree.Rescan(); err != nil {
			return err
		}
		if time.Now().After(end) || !slices.ContainsFunc(r.peers(), func(p string) bool { return !r.connected(ctx, p, begun) }) {
			break
		}
		if err := wait.Sleep(ctx, 10*r.s.Env.Poll); err != nil {
			return err
		}
	}
	for _, host := range status.Hosts(r.s.Tree) {
		if text := message.OfNode(host).Get(r.s.Tree, message.KeyClock).Text; text != "" {
			r.warn("%s: on the node with the wrong clock, run %s", text, setClock)
		}
	}
	peers := r.peers()
	faults := make([]error, len(peers))
	var checking sync.WaitGroup
	for i, p := range peers {
		checking.Go(func() { faults[i] = r.checkPeer(ctx, p, begun) })
	}
	checking.Wait()
	return refusal.Join(faults)
}

// complaint returns why a peer cannot connect to this node; "" if it reports no failure.
func (r *run) complaint(peer string) string {
	m := message.OfNode(peer).Get(r.s.Tree, message.KeyConnection+r.node)
	return cmp.Or(m.Reason.Arg(message.Cause), m.Text)
}

// connected reports whether a peer is known to have a connection to the data port. NAT can hide that.
func (r *run) connected(ctx context.Context, peer string, since symlinktree.Stamp) bool {
	list, _ := r.output(ctx, "ss", "-Htn", "state", "established", // without ss, checkPeers takes its whole time
		fmt.Sprintf("sport = :%d and dst [%s]", r.bind().Port()+1, endpoint(schema.Address.Of(peer).Get(r.s.Tree)).Addr()))
	return list != "" && r.complaint(peer) == "" && r.alive(peer, since)
}

// alive reports whether a peer runs, and has written a heartbeat since a stamp. The contact alone does not prove that:
// a node that joins receives the last heartbeat of a dead peer, and measures the time without contact from then on.
func (r *run) alive(peer string, since symlinktree.Stamp) bool {
	hasNewHeartbeat := schema.Time.Of(peer).Get(r.s.Tree) > since
	return hasNewHeartbeat && r.s.Contact(r.s.Tree, peer).Within(r.peerTimeout)
}

// checkPeer only warns of an unreachable peer, because this node may be its replacement.
func (r *run) checkPeer(ctx context.Context, peer string, since symlinktree.Stamp) error {
	address := schema.Address.Of(peer).Get(r.s.Tree)
	alive := r.alive(peer, since) // the tree becomes older during the attempt
	if _, err := r.dial(ctx, dataPort(endpoint(address))); err != nil {
		err = closedPort(r.node, peer, address, err)
		if alive {
			return err
		}
		r.out.Warn("%v. Unless that node is down, %s", err, refusal.Hint(err))
		return nil
	}
	if cause := r.complaint(peer); cause != "" {
		return closedPort(peer, r.node, schema.Address.Of(r.node).Get(r.s.Tree), cause)
	}
	if _, err := r.dial(ctx, endpoint(address)); err != nil && !schema.Backup.Of(peer).Exists(r.s.Tree) {
		r.out.Warn("%s cannot reach the gossip of %s, so changes spread more slowly: open %s for TCP and UDP", r.node, peer, endpoint(address))
	}
	return nil
}
