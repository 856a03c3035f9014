package adm

import (
	"context"
	"path/filepath"

	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/admissionops"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func mergeVerbs() []verb {
	return []verb{
		{name: "merge-cluster", args: "PEER [IP[:PORT]]",
			help: "make one cluster of this one and PEER's; both have the same secret", min: 1, max: 2,
			run: mergeCluster(false)},
		{name: "merge-cluster-check", args: "PEER [IP[:PORT]]",
			help: "check whether merge-cluster would work, and change nothing", min: 1, max: 2, run: mergeCluster(true)},
		{name: "merge-cluster-list", help: "list uuid, addresses and resources of this cluster", readOnly: true, run: mergeList},
		{name: "create-uuid", help: "give a tree without identity one", hidden: true, noCluster: true, mounted: true, run: createUUID},
		{name: "lowlevel-delete-host", args: "HOST", help: "forget the address of a host", min: 1, max: 1, hidden: true, run: deleteHost},
	}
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

func mergeCluster(onlyCheck bool) func(context.Context, *session, []string) error {
	return func(ctx context.Context, s *session, args []string) error {
		return admissionops.MergeCluster(ctx, s.Session, args[0],
			admissionops.MergeOptions{Address: s.addressOf(args), OnlyCheck: onlyCheck, BackupDir: s.opt.backupDir})
	}
}

func createUUID(ctx context.Context, s *session, _ []string) error {
	return admissionops.CreateUUID(ctx, s.Session)
}

func deleteHost(ctx context.Context, s *session, args []string) error {
	return admissionops.DeleteHost(ctx, s.Session, args[0])
}
