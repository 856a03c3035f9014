package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// statusLinks are the links of the directory actual-H, as H itself has them.
type statusLinks []transport.TreeEntry

// entry returns the link or the tombstone at a path.
func (list statusLinks) entry(path string) (transport.TreeEntry, bool) {
	i := slices.IndexFunc(list, func(e transport.TreeEntry) bool { return e.Path == path })
	if i < 0 {
		return transport.TreeEntry{}, false
	}
	return list[i], true
}

// Entry implements schema.Reader.
func (list statusLinks) Entry(path string) (symlinktree.Entry, bool) {
	e, ok := list.entry(path)
	return symlinktree.Entry{Path: e.Path, Value: e.Value, Stamp: symlinktree.Stamp(e.Stamp)}, ok
}

// Get implements schema.Reader.
func (list statusLinks) Get(path string) (string, bool) {
	e, ok := list.entry(path)
	return e.Value, ok && e.Value != symlinktree.Deleted
}

// fetchStatusLinks asks a node for its own status links. It merges nothing. id must admit nodes of any release.
func fetchStatusLinks(ctx context.Context, id *transport.Identity, cfg transport.Config, name, addr string) (statusLinks, error) {
	data, err := DataAddr(addr)
	if err != nil {
		return nil, err
	}
	client := transport.NewPeer(id, name, data, cfg)
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, NudgeTimeout)
	defer cancel()
	return client.TreeDirs(ctx, []string{schema.HostStatusDir.Of(name).Path})
}

// CheckReleases returns an error for each of the hosts that runs an incompatible release at present. It asks them,
// because the tree of a stopped node is outdated. A host that does not answer counts as stopped.
func CheckReleases(ctx context.Context, id *transport.Identity, g *admission.Authenticator, cfg transport.Config, hosts []string) error {
	id = id.WithGate(g)
	errs := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, host := range hosts {
		wg.Go(func() {
			links, err := fetchStatusLinks(ctx, id, cfg, host, schema.Address.Of(host).Get(g.Tree))
			if errors.Is(err, transport.ErrRelease) {
				errs[i] = err
			} else if release, known := buildtag.ReleaseOf(links, host); known && !release.IsCompatible() {
				errs[i] = fmt.Errorf("%s runs version %s, and this is version %s: %w", host, release.Version,
					buildtag.Current().Version, transport.ErrRelease)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
