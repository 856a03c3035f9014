package cli

import (
	"context"
	"path/filepath"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

var optBackupDir = textOption(option{name: "backup-dir", value: "DIR", repeated: replaces, complete: directories,
	help: "first save all links to a file in this directory"})

func mergeVerbs() []verb {
	return []verb{{
		name: "merge-cluster", args: "PEER [IP[:PORT]]",
		help: "merge this cluster with PEER's; both must have the same secret",
		about: "marsd first checks the cluster of PEER: no host and no resource may have the same name in both. Then " +
			"it merges the trees. The newer uuid wins, and nodes that are down are admitted when they come back. Run " +
			"the command on one node of one cluster. --backup-dir=DIR saves the links before the merge.",
		example:  "marsadm merge-cluster hostx 10.0.1.1 --backup-dir=/root",
		options:  uses(optHostIP, optBackupDir),
		complete: byPlace(hostNames, nil),
		min:      1, max: 2, run: mergeCluster,
	}, {
		name: "merge-cluster-check", args: "PEER [IP[:PORT]]",
		help:     "check whether merge-cluster would work, and change nothing",
		about:    "Checks the cluster of PEER, and reports what merge-cluster would report.",
		example:  "marsadm merge-cluster-check hostx 10.0.1.1",
		options:  uses(optHostIP),
		complete: byPlace(hostNames, nil),
		min:      1, max: 2, run: checkMerge,
	}, {
		name:     "merge-cluster-list",
		help:     "list uuid, addresses and resources of this cluster",
		about:    "Prints sections UUID:, IPs: and RESOURCEs: with full paths.",
		example:  "marsadm merge-cluster-list",
		readOnly: true, run: mergeList,
	}, {
		name:    "create-uuid",
		help:    "create a uuid for a tree that has none",
		about:   "For a tree that was created before clusters had a uuid. Refused if the tree has one.",
		example: "marsadm create-uuid",
		hidden:  true, noCluster: true, mounted: true, run: createUUID,
	}, {
		name: "lowlevel-delete-host", args: "HOST",
		help:     "delete the address of a host",
		about:    "The other nodes stop talking to HOST. Refused while it stores resources; leave-cluster is the orderly way.",
		example:  "marsadm lowlevel-delete-host hostz",
		complete: hostNames,
		min:      1, max: 1, hidden: true, run: deleteHost,
	}}
}

// mergeList prints uuid, addresses and resources in the format of the original.
func mergeList(_ context.Context, s *session, _ []string) error {
	abs := func(rel string) string { return filepath.Join(s.Tree.Root(), rel) }
	uuid := schema.UUID.Get(s.Tree)
	s.print("UUID:\n%s -> %s\nIPs:\n", abs(schema.UUID.Path), uuid)
	for _, h := range symlinktree.Hosts(s.Tree) {
		ip := schema.Address.Of(h).Get(s.Tree)
		s.print("%s -> %s\n", abs(schema.Address.Of(h).Path), ip)
	}
	s.print("RESOURCEs:\n")
	for _, r := range rules.Known(s.Tree) {
		s.print("%s\n", abs(symlinktree.Resource(r).Dir()))
	}
	return nil
}

func mergeCluster(ctx context.Context, s *session, args []string) error {
	o := ops.MergeOptions{Address: s.addressOf(args), BackupDir: optBackupDir.of(s)}
	return ops.MergeCluster(ctx, s.Session, args[0], o)
}

func checkMerge(ctx context.Context, s *session, args []string) error {
	return ops.MergeCluster(ctx, s.Session, args[0], ops.MergeOptions{Address: s.addressOf(args), OnlyCheck: true})
}

func createUUID(ctx context.Context, s *session, _ []string) error {
	return ops.CreateUUID(ctx, s.Session)
}

func deleteHost(ctx context.Context, s *session, args []string) error {
	return ops.DeleteHost(ctx, s.Session, args[0])
}
