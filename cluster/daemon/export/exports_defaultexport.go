package export

import (
	"cmp"
	"errors"
	"fmt"

	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// DefaultExport returns the resource for a client of the NBD port that names no export. The choice must never
// change by itself, because such a client writes to whatever it gets when it connects again. So the first client that
// asks while the cluster has exactly one resource fixes it permanently.
func (x *Server) DefaultExport() (string, error) {
	x.defaultExportMu.Lock()
	defer x.defaultExportMu.Unlock()
	s := x.cfg.Links()
	name, chosen := x.defaultExport(s)
	if name == symlinktree.NoHost {
		if chosen {
			return "", errors.New("the NBD port has no default export")
		}
		name = onlyResource(s)
		if name == "" {
			return "", errors.New("the NBD port has no default export, and this cluster has no resource or several")
		}
	}
	if x.cfg.DefaultExport != "" {
		return name, nil
	}
	link, local := schema.DefaultExport, schema.LocalDefaultExport.Of(x.cfg.Node)
	if link.Exists(s) {
		return name, nil
	}
	if !canBeClusterDefault(s, name) {
		link = local
	}
	if link.Get(s) != name {
		if err := x.cfg.Tree.SetAllDurable(symlinktree.Entry{Path: link.Path, Value: name}); err != nil {
			return "", fmt.Errorf("cannot store the default export: %w", err)
		}
		x.cfg.Log.Info("default export of the NBD port chosen", logkey.Resource, name, logkey.Path, link.Path)
		if link.Path != local.Path {
			if err := x.cfg.Tree.Unlink(local.Path); err != nil {
				x.cfg.Log.Warn("cannot remove link", logkey.Path, local.Path, logkey.Err, err)
			}
		}
	}
	return name, nil
}

// DefaultInUse returns the present default export without choosing one; symlinktree.NoHost if there is none.
func (x *Server) DefaultInUse() string {
	name, _ := x.defaultExport(x.cfg.Links())
	return name
}

// defaultExport returns the present default export, or symlinktree.NoHost: that of the flag, of the link of the
// cluster, or of this node alone, which has chosen it while other nodes could not read that link.
func (x *Server) defaultExport(s *symlinktree.Snapshot) (name string, chosen bool) {
	if x.cfg.DefaultExport != "" {
		return x.cfg.DefaultExport, true
	}
	name = cmp.Or(schema.DefaultExport.Get(s), schema.LocalDefaultExport.Of(x.cfg.Node).Get(s))
	return cmp.Or(name, symlinktree.NoHost), name != ""
}

// canBeClusterDefault reports whether no node uses another default export than name. A node can have stored a choice
// of its own, from which its clients must not move.
func canBeClusterDefault(s *symlinktree.Snapshot, name string) bool {
	for _, h := range symlinktree.Hosts(s) {
		if used := schema.DefaultExportInUse.Of(h).Read(s); used.State == schema.Present && used.V != name {
			return false
		}
	}
	return true
}

// onlyResource returns the resource of a cluster that has exactly one; else "".
func onlyResource(s *symlinktree.Snapshot) (name string) {
	for _, r := range symlinktree.Resources(s) {
		if !schema.Size.Of(r).Exists(s) {
			continue // deleted
		}
		if name != "" {
			return ""
		}
		name = string(r)
	}
	return name
}
