package ops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// ownAddress returns the address of the session's host: the given one, the one in the tree, or that of this machine.
func ownAddress(ctx context.Context, s *control.Session, given string) (string, error) {
	if given == "" && s.Host == s.Node && !schema.Address.Of(s.Host).Exists(s.Tree) {
		if list, err := s.Env.Addresses(); err == nil && len(list) > 0 {
			return list[0], nil
		}
	}
	if ip, known := s.Tree.Get(schema.Address.Of(s.Host).Path); known && given == "" {
		return ip, nil
	}
	return addressOf(ctx, s, s.Host, given)
}

func lookupHost(ctx context.Context, s *control.Session, host string) (string, error) {
	list, err := s.Env.Lookup(ctx, host)
	for _, ip := range list {
		if rules.CheckAddress(ip) == nil {
			return ip, nil
		}
	}
	if err == nil {
		err = errors.New("no address")
	}
	return "", refusal.NotFound.New(fmt.Sprintf("give it: --ip-%s=ADDR[:PORT]", host), "the address of %s is not known: %v", host, err)
}

// SetHostIP changes the address of a host. Without an address it looks the name up.
func SetHostIP(ctx context.Context, s *control.Session, host, address string) error {
	if err := symlinktree.ValidName(host); err != nil {
		return refusal.Usage("HOST %q: %v", host, err)
	}
	ip, err := addressOf(ctx, s, host, address)
	if err != nil {
		return err
	}
	return s.Apply([]change.Op{change.Set(schema.Address.Of(host).To(ip))})
}

// addressOf checks the given address of a host. Without one it looks the name up.
func addressOf(ctx context.Context, s *control.Session, host, given string) (string, error) {
	if given == "" {
		return lookupHost(ctx, s, host)
	}
	return given, rules.CheckAddress(given)
}

// DeleteHost forgets the address of a host.
func DeleteHost(_ context.Context, s *control.Session, h string) error {
	if err := symlinktree.ValidName(h); err != nil {
		return refusal.Usage("HOST %q: %v", h, err)
	}
	if !schema.Address.Of(h).Exists(s.Tree) {
		return refusal.NotFound.New("hosts of this cluster: "+rules.Words(symlinktree.Hosts(s.Tree)), "no host %s in the cluster", h)
	}
	stores := lists.Filter(status.Resources(s.Tree), func(r string) bool {
		return schema.Disk.Of(symlinktree.Resource(r), h).Exists(s.Tree)
	})
	if len(stores) > 0 && !s.Force {
		return refusal.InUse.New(fmt.Sprintf("marsadm leave-resource --host=%s --force for each, or --force", h),
			"%s is a member of resources: %s", h, rules.Words(stores))
	}
	return exclude(s, h, change.Delete(schema.Address.Of(h).Path))
}
