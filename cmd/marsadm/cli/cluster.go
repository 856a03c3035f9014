package cli

import (
	"cmp"
	"context"
	"slices"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/internal/format/redact"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

var (
	optIP    = textOption(option{name: "ip", value: "ADDR[:PORT]", repeated: replaces, help: "address of this node"})
	optToken = textOption(option{name: "token", value: "TOKEN", strict: true, secret: true,
		help: "the token from marsadm invite; the node then needs no copy of the secret"})
	// optHostIP stands for one option for each host. normalise collects their values.
	optHostIP = &typedOption[map[string]string]{option: option{name: "ip-HOST", value: "ADDR", help: "address of that host"}}
)

func clusterVerbs() []verb {
	return []verb{{
		name: "create-cluster",
		help: "create a new cluster with this node as its only member",
		about: "Needs an empty, mounted root. Creates the cluster secret if there is none; copy it to every node " +
			"that is to join. Start marsd afterwards.",
		example:   "marsadm create-cluster --ip=10.0.0.1",
		options:   uses(optIP, optHostIP),
		noCluster: true, mounted: true, run: createCluster,
	}, {
		name: "join-cluster", args: "PEER [IP[:PORT]]",
		help: "make this node a member of PEER's cluster",
		about: "Needs an empty root, a running marsd, and either a token from marsadm invite on PEER or the secret " +
			"of PEER's cluster. The secret is not enough for a cluster that admits only invited nodes, as one from setup " +
			"does. marsd fetches the tree from PEER. With --no-wait the command only writes the " +
			"request, and marsd carries it out when it starts. While the request is pending, for example because of " +
			"a wrong address or peer, you can repeat the command with the right arguments, or cancel it with " +
			"leave-cluster. For --token, " + referenceHelp,
		example:  "marsadm join-cluster hosta 10.0.0.1 --ip=10.0.0.2",
		options:  uses(optIP, optHostIP, optToken),
		complete: byPlace(hostNames, nil),
		min:      1, max: 2, noCluster: true, mounted: true, check: checkNoToken, run: joinCluster,
	}, {
		name: "leave-cluster", suggestFor: "node-delete",
		help: "leave the cluster, or cancel a pending join-cluster",
		about: "Refused while this node stores resources. A pending join-cluster is cancelled. --host=NAME --force " +
			"removes a node that is unreachable and gone for good, from both the cluster and its resources. From then " +
			"on the cluster admits only invited nodes, unless you have run set-admission secret. You can stop marsd on a " +
			"node that has left.",
		example: "marsadm leave-cluster",
		joining: true, run: leaveCluster,
	}, {
		name:     "lowlevel-ls-host-ips",
		help:     "list hosts and addresses",
		about:    "One line for each host: HOST ADDRESS.",
		example:  "marsadm lowlevel-ls-host-ips",
		readOnly: true, hidden: true, run: listHostIPs,
	}, {
		name: "lowlevel-set-host-ip", args: "HOST [IP[:PORT]]",
		help: "change the address of a host",
		about: "Run it on the host itself after its address has changed, because the other nodes learn the new " +
			"address from that host. Without an address the name is looked up.",
		example:  "marsadm lowlevel-set-host-ip hostb 10.0.0.7",
		options:  uses(optHostIP),
		complete: byPlace(hostNames, nil),
		min:      1, max: 2, hidden: true, run: setHostIP,
	}}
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
	return optHostIP.of(s)[args[0]]
}

func createCluster(ctx context.Context, s *session, _ []string) error {
	return ops.CreateCluster(ctx, s.Session, s.ownAddress(), false)
}

// checkNoToken refuses a token among the words, whose beginning the error for a wrong name would show.
func checkNoToken(_ *session, args []string) error {
	if slices.ContainsFunc(args, func(word string) bool { return redact.Tokens(word) != word }) {
		return refusal.Usage("join-cluster takes a token only by --token")
	}
	return nil
}

func joinCluster(ctx context.Context, s *session, args []string) error {
	token := optToken.of(s)
	if optToken.given(s) && token == "" {
		return refusal.Usage("--token is empty")
	}
	return ops.JoinCluster(ctx, s.Session, args[0], s.addressOf(args), s.ownAddress(), token)
}

func leaveCluster(ctx context.Context, s *session, _ []string) error {
	return ops.LeaveCluster(ctx, s.Session)
}

func setHostIP(ctx context.Context, s *session, args []string) error {
	return ops.SetHostIP(ctx, s.Session, args[0], s.addressOf(args))
}

// ownAddress returns the address that the options give to this host; "" if they give none.
func (s *session) ownAddress() string { return cmp.Or(optIP.of(s), optHostIP.of(s)[s.Host]) }
