package peers

import (
	"context"
	"fmt"
	"strings"
	"time"

	"mars/internal/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// ProbeTimeout bounds one probe of another cluster.
const ProbeTimeout = 20 * time.Second

// Probe writes what a node of another cluster knows into probe-H, for marsadm to read: uuid, ip-HOST, resource-RES, and
// at the end got-PEER -> TOKEN or error-PEER.
func (s *Set) Probe(ctx context.Context, request string) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	words := append(strings.Fields(request), "", "", "")
	peer, addr, token := words[0], words[1], words[2]
	for _, e := range s.tree.List("probe-" + s.cfg.Node) {
		if err := s.tree.Unlink(e.Path); err != nil {
			s.log.Warn("cannot remove what an older probe has left", logkey.Path, e.Path, logkey.Err, err)
		}
	}
	put := func(name, value string) {
		// Touch writes an unchanged value, too: marsadm has removed the old links itself, and marsd may not have
		// noticed that yet.
		if err := s.tree.Touch(symlinktree.ProbePath(s.cfg.Node, name), value); err != nil {
			s.log.Error("cannot write link", logkey.Path, name, logkey.Err, err)
		}
	}
	if err := s.probeInto(ctx, peer, addr, put); err != nil {
		s.log.Warn("cannot look at another cluster", logkey.Peer, peer, logkey.Addr, addr, logkey.Err, err)
		put("error-"+peer, symlinktree.CutValue(strings.ReplaceAll(err.Error(), "\n", "; ")))
		return
	}
	put("got-"+peer, token)
}

func (s *Set) probeInto(ctx context.Context, peer, addr string, put func(name, value string)) error {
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
	put("uuid", hello.UUID)
	_, dirs, _, _, err := c.TreeDigests(ctx)
	if err != nil {
		return err
	}
	for dir := range dirs {
		if name, ok := strings.CutPrefix(dir, "resource-"); ok && symlinktree.ValidName(name) == nil {
			if err := s.probeResource(ctx, c, name, put); err != nil {
				return err
			}
		}
	}
	ips, err := c.TreeDirs(ctx, []string{"ips"})
	if err != nil {
		return err
	}
	for _, e := range ips {
		if h, ok := symlinktree.HostOf(strings.TrimPrefix(e.Path, "ips/"), "ip"); ok && e.Value != symlinktree.Deleted {
			put("ip-"+h, e.Value)
		}
	}
	return nil
}

// probeResource writes the size of a resource, unless the resource was deleted.
func (s *Set) probeResource(ctx context.Context, c *transport.Peer, name string, put func(name, value string)) error {
	r := symlinktree.Resource(name)
	list, err := c.TreeDirs(ctx, []string{r.Dir()})
	if err != nil {
		return err
	}
	for _, e := range list {
		if e.Path == r.SizePath() && e.Value != symlinktree.Deleted {
			put("resource-"+name, e.Value)
		}
	}
	return nil
}
