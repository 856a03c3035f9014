package export

import (
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"mars/cluster/daemon/clients"
	"mars/cluster/daemon/replica"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// The code in exports*.go serves the devices of a node over NBD: each on its own unix socket, and all of them on the
// TCP port if there is one.

// ServerConfig has the settings of the sockets; see cluster.Config.
type ServerConfig struct {
	Node          string
	Dir           string // of the sockets
	Group         int    // that may use them
	NBD           nbd.Config
	DefaultExport string // for clients of the TCP port that name no export; "": the one in the tree

	Tree  *symlinktree.Tree
	Links func() *symlinktree.Snapshot // the links of the cluster without broken ones
	Log   *slog.Logger

	// The simulation replaces the sockets by these.
	OpenExport func(device.ExportConfig) (Exported, error)
	Listen     func(network, addr string) (net.Listener, error)
}

// Server opens the exports of all resources on one NBD server, so that their clients share its limits.
type Server struct {
	NBD *nbd.Server
	cfg ServerConfig

	defaultExportMu sync.Mutex // held by DefaultExport
}

// NewServer returns a Server without exports.
func NewServer(cfg ServerConfig) *Server {
	x := &Server{cfg: cfg}
	cfg.NBD.Log = cfg.Log
	cfg.NBD.DefaultExport = x
	x.NBD = nbd.NewServer(cfg.NBD)
	return x
}

// SocketDir returns the directory of the sockets. ok is false if Config.OpenExport replaces them.
func (x *Server) SocketDir() (dir string, ok bool) { return x.cfg.Dir, x.cfg.OpenExport == nil }

// RemoveStaleSockets removes the sockets that a killed marsd has left, so that no client takes them for devices. A
// failure matters only when the device is to appear, and is reported again then.
func (x *Server) RemoveStaleSockets(left *Leftovers) {
	names := x.snapshotSockets()
	for _, r := range symlinktree.Resources(x.cfg.Tree.Snapshot()) {
		names = append(names, r)
		for _, v := range left.ServedVolumes(r) {
			if v.Name != volume.First {
				names = append(names, symlinktree.Resource(volume.DeviceName(r, v.Name)))
			}
		}
	}
	for _, r := range names {
		if left.Inherited(r).Listener(device.SocketPath(x.cfg.Dir, string(r))) != nil {
			continue
		}
		switch removed, err := device.RemoveStale(x.cfg.Dir, string(r)); {
		case err != nil:
			x.cfg.Log.Warn("cannot remove the socket of an earlier marsd", logkey.Resource, string(r), logkey.Err, err)
		case removed:
			x.cfg.Log.Info("removed the socket that a killed marsd has left", logkey.Path, device.SocketPath(x.cfg.Dir, string(r)))
		}
	}
}

// NewRegistry returns the registry of the clients of a resource.
func (x *Server) NewRegistry(r *replica.Replica) *clients.Registry {
	if x.cfg.OpenExport != nil {
		return clients.New(r, "")
	}
	return clients.New(r, x.cfg.Dir)
}

// Open opens the export of a volume. It completes cfg with the settings of the node.
func (x *Server) Open(cfg device.ExportConfig, waiting *Inherited) (Exported, error) {
	if x.cfg.OpenExport != nil {
		return x.cfg.OpenExport(cfg)
	}
	e, err := x.serve(cfg, waiting)
	if err != nil {
		return nil, err
	}
	return e, nil
}

// serve opens an NBD export on the socket that waits, or on a new one.
func (x *Server) serve(cfg device.ExportConfig, waiting *Inherited) (*device.Export, error) {
	cfg.Dir = x.cfg.Dir
	cfg.Group = x.cfg.Group
	cfg.Server = x.NBD
	cfg.Listener = waiting.Listener(device.SocketPath(x.cfg.Dir, cfg.Resource))
	return device.OpenExport(cfg)
}

// SnapshotOpener returns snapshots.Config.Open.
func (x *Server) SnapshotOpener(
	registry *clients.Registry,
) func(*device.Engine, *snapshot.Snapshot, string, string, *Inherited) (*device.Export, error) {
	if x.cfg.OpenExport != nil {
		return nil
	}
	return func(eng *device.Engine, s *snapshot.Snapshot, name, volume string, waiting *Inherited) (*device.Export, error) {
		return x.serve(device.ExportConfig{Engine: eng, Snapshot: s, Resource: name, Volume: volume, Clients: registry.Snapshot(name)}, waiting)
	}
}

// snapshotSockets returns the names of the exports of snapshots that have a socket.
func (x *Server) snapshotSockets() (names []symlinktree.Resource) {
	entries, _ := os.ReadDir(x.cfg.Dir) // it is missing before the first export
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), filepath.Ext(e.Name()))
		if _, snap := splitDeviceName(name); snap != "" && e.Type() == fs.ModeSocket {
			names = append(names, symlinktree.Resource(name))
		}
	}
	return names
}

// ListenFeed opens the socket through which a restore sends its data; see pitr.Config.ListenFeed.
func (x *Server) ListenFeed(r symlinktree.Resource) (net.Listener, error) {
	path := filepath.Join(x.cfg.Dir, string(r)+".feed")                   // as long as the path of the device's socket
	if listen := x.cfg.Listen; listen != nil && x.cfg.OpenExport != nil { // there is no directory of sockets
		return listen("unix", path)
	}
	if err := os.MkdirAll(x.cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	_ = os.Remove(path) // of a killed marsd; Listen reports one that stays
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}
