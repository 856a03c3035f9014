package adm

import (
	"cmp"
	"context"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admission/admissionops"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func clusterVerbs() []verb {
	return []verb{
		{name: "create-cluster", help: "make a new cluster of this one node", noCluster: true, mounted: true, run: createCluster},
		{name: "join-cluster", args: "PEER [IP[:PORT]]", help: "make this node a member of PEER's cluster", min: 1, max: 2,
			noCluster: true, mounted: true, run: joinCluster},
		{name: "leave-cluster", help: "leave the cluster, or cancel a pending join-cluster", joining: true, run: leaveCluster},
		{name: "lowlevel-ls-host-ips", help: "list hosts and addresses", readOnly: true, hidden: true, run: listHostIPs},
		{name: "lowlevel-set-host-ip", args: "HOST [IP[:PORT]]", help: "change the address of a host", min: 1, max: 2,
			hidden: true, run: setHostIP},
	}
}

func listHostIPs(_ context.Context, s *session, _ []string) error {
	for _, h := range symlinktree.Hosts(s.Tree) {
		ip := schema.Address.Of(h).Get(s.Tree)
		s.print("%s %s\n", h, ip)
	}
	return nil
}

// addressOf returns the address that the words HOST [IP[:PORT]] or an option --ip-HOST give, "" if there is none.
func (s *session) addressOf(args []string) string {
	if len(args) > 1 {
		return args[1]
	}
	return s.opt.peerIPs[args[0]]
}

// clusterOptions returns the options with the address of this host.
func (s *session) clusterOptions() admin.ClusterOptions {
	return admin.ClusterOptions{Options: s.options(), Address: cmp.Or(s.opt.ip, s.opt.peerIPs[s.Host])}
}

func createCluster(ctx context.Context, s *session, _ []string) error {
	return errorOf(s.client().CreateCluster(ctx, s.clusterOptions()))
}

func joinCluster(ctx context.Context, s *session, args []string) error {
	o := s.clusterOptions()
	o.PeerAddress, o.Token = s.addressOf(args), s.opt.token
	if s.opt.given("token") && o.Token == "" {
		return refusal.Usage("--token is empty")
	}
	return errorOf(s.client().JoinCluster(ctx, args[0], o))
}

func leaveCluster(ctx context.Context, s *session, _ []string) error {
	return errorOf(s.client().LeaveCluster(ctx, s.options()))
}

func setHostIP(ctx context.Context, s *session, args []string) error {
	return admissionops.SetHostIP(ctx, s.Session, args[0], s.addressOf(args))
}
