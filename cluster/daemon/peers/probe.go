package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// ProbeTimeout bounds one probe of another cluster.
const ProbeTimeout = 20 * time.Second

// Probe writes what a node of another cluster knows into probe-H, for marsadm to read: uuid, ip-HOST, resource-RES, and
// at the end got-PEER -> TOKEN or error-PEER.
func (s *Set) Probe(ctx context.Context, request schema.Probe) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	node, peer := s.cfg.Node, request.Peer
	for _, e := range s.tree.List(schema.ProbeDir.Of(node).Path) {
		if err := s.tree.Unlink(e.Path); err != nil {
			s.log.Warn("cannot remove what an older probe has left", logkey.Path, e.Path, logkey.Err, err)
		}
	}
	put := func(path, value string) {
		// Touch writes an unchanged value, too: marsadm has removed the old links itself, and marsd may not have
		// noticed that yet.
		if err := s.tree.Touch(path, value); err != nil {
			s.log.Error("cannot write link", logkey.Path, path, logkey.Err, err)
		}
	}
	if err := s.probeInto(ctx, peer, request.Addr, put); err != nil {
		s.log.Warn("cannot look at another cluster", logkey.Peer, peer, logkey.Addr, request.Addr, logkey.Err, err)
		put(schema.ProbeError.Of(node, peer).To(symlinktree.CutValue(strings.ReplaceAll(err.Error(), "\n", "; "))))
		return
	}
	put(schema.ProbeDone.Of(node, peer).To(request.Token))
}

func (s *Set) probeInto(ctx context.Context, peer, addr string, put func(path, value string)) error {
	if err := symlinktree.ValidName(peer); err != nil {
		return err
	}
	data, err := DataAddr(addr)
	if err != nil {
		return fmt.Errorf("address of %s: %w", peer, err)
	}
	c := transport.NewPeer(s.id, peer, data, s.cfg.Transport)
	defer c.Close()
	mine := s.hello()
	// Without an address the peer does not add this node to its cluster.
	mine.UUID, mine.Addr = symlinktree.AnyUUID, ""
	hello, err := c.Hello(ctx, mine)
	if err != nil {
		return err
	}
	put(schema.ProbedUUID.Of(s.cfg.Node).To(hello.UUID))
	_, dirs, _, _, err := c.TreeDigests(ctx)
	if err != nil {
		return err
	}
	for dir := range dirs {
		if at, ok := schema.ResourceDir.Row.Match(dir); ok {
			if err := s.probeResource(ctx, c, at.Res, put); err != nil {
				return err
			}
		}
	}
	links, err := c.TreeDirs(ctx, []string{schema.AddressDir.Path, path.Dir(schema.Voters.Path)})
	if err != nil {
		return err
	}
	for _, e := range links {
		var theirs schema.VoterGroup
		if e.Path == schema.Voters.Path && hello.UUID != schema.UUID.Get(s.tree) && json.Unmarshal([]byte(e.Value), &theirs) == nil &&
			failover.MergeEndsVoters(schema.Voters.Get(s.tree), theirs) {
			return failover.ErrMergeEndsVoters
		}
		if at, ok := schema.Address.Row.Match(e.Path); ok && e.Value != symlinktree.Deleted {
			put(schema.ProbedAddress.Of(s.cfg.Node, at.Host).To(e.Value))
		}
	}
	return nil
}

// probeResource writes the size of a resource, unless the resource was deleted.
func (s *Set) probeResource(ctx context.Context, c *transport.Peer, r symlinktree.Resource, put func(path, value string)) error {
	list, err := c.TreeDirs(ctx, []string{r.Dir()})
	if err != nil {
		return err
	}
	for _, e := range list {
		if e.Path == schema.Size.Of(r).Path && e.Value != symlinktree.Deleted {
			put(schema.ProbedResource.Of(s.cfg.Node, r).To(e.Value))
		}
	}
	return nil
}
