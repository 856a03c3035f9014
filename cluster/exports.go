package cluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"mars/cluster/internal/daemon/serve/clients"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/local"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// exports serves the devices of the node: each on its own unix socket, and all of
// them on the TCP port if there is one.
type exports struct {
	dir        string
	group      int // of the sockets
	server     *nbd.Server
	openExport func(string, *device.Engine) (Exported, error) // Config.OpenExport
	tls        atomic.Pointer[tls.Config]                     // of the TCP port
}

func (c *Config) nbdConfig() nbd.Config {
	return nbd.Config{MaxConns: c.NBDMaxClients, MaxMemory: c.NBDClientMemory}
}

func (n *Node) openExports() error {
	cfg := n.cfg.nbdConfig()
	cfg.Log, cfg.DefaultExport = n.log, defaultExporter{n}
	n.exports = &exports{dir: n.cfg.NBDDir, group: n.cfg.NBDGroup, server: nbd.NewServer(cfg), openExport: n.cfg.OpenExport}
	n.removeStaleSockets()
	n.adoptDevices()
	if n.cfg.NBDTCP == "" {
		return nil
	}
	secure, err := n.exports.tlsConfig(&n.cfg)
	if err != nil {
		return err
	}
	listen := n.cfg.Network.Listen
	if listen == nil {
		listen = net.Listen
	}
	l, err := listen("tcp", n.cfg.NBDTCP)
	if err != nil {
		return fmt.Errorf("NBD port: %w (choose another one with --nbd-tcp)", err)
	}
	if secure == nil {
		n.log.Warn("NBD port without TLS: every host that reaches it can read and write every device", logkey.Addr, n.cfg.NBDTCP)
	}
	n.wg.Go(func() {
		if err := n.exports.server.ServeTLS(l, secure, secure != nil && n.cfg.NBDTLS.Mode != TLSOn); err != nil {
			n.log.Error("NBD port failed", logkey.Addr, n.cfg.NBDTCP, logkey.Err, err)
		}
	})
	return nil
}

// removeStaleSockets removes the sockets that a killed marsd has left, so that no client takes them for devices. A
// failure matters only when the device is to appear, and is reported again then.
func (n *Node) removeStaleSockets() {
	names := n.exports.snapshotSockets()
	for _, r := range symlinktree.Resources(n.tree.Snapshot()) {
		names = append(names, r)
		for _, v := range n.servedVolumes(r) {
			if v.Name != volume.First {
				names = append(names, symlinktree.Resource(volume.DeviceName(r, v.Name)))
			}
		}
	}
	for _, r := range names {
		if n.inherited[r].Listener(device.SocketPath(n.cfg.NBDDir, string(r))) != nil {
			continue
		}
		switch removed, err := device.RemoveStale(n.cfg.NBDDir, string(r)); {
		case err != nil:
			n.log.Warn("cannot remove the socket of an earlier marsd", logkey.Resource, string(r), logkey.Err, err)
		case removed:
			n.log.Info("removed the socket that a killed marsd has left", logkey.Path, device.SocketPath(n.cfg.NBDDir, string(r)))
		}
	}
}

// publishSocketPath publishes the path of the socket, which exists while this node is primary.
func (w *worker) publishSocketPath() {
	if x := w.n.exports; x != nil && x.openExport == nil {
		w.Put(schema.Socket.Of(w.Res, w.Node).To(device.SocketPath(x.dir, string(w.Res))))
	}
}

// nbdTLS returns the TLS configuration of the NBD port; nil if it has none.
func (c *Config) nbdTLS(secrets []transport.Secret) (*tls.Config, error) {
	t := c.NBDTLS
	switch {
	case t.Mode == TLSOff:
		return nil, nil
	case t.Cert != "":
		return transport.LoadNBDServerTLS(t.Cert, t.Key, t.CA)
	}
	a, err := nbdAuthority(secrets)
	if err != nil {
		return nil, err
	}
	hosts := []string{"localhost"}
	if h, err := os.Hostname(); err == nil && h != c.Node {
		hosts = append(hosts, h)
	}
	return a.ServerTLS(c.Node, hosts...), nil
}

// newRegistry returns the registry of the clients of a resource.
func (x *exports) newRegistry(r *local.Replica) *clients.Registry {
	if x == nil || x.openExport != nil {
		return clients.New(r, "")
	}
	return clients.New(r, x.dir)
}

// open opens the export of a volume. It completes cfg with the settings of the node.
func (x *exports) open(cfg device.ExportConfig, waiting *inherited.Device) (Exported, error) {
	if x.openExport != nil {
		e, err := x.openExport(cfg.Resource, cfg.Engine)
		if user, ok := e.(interface{ UseRegistry(device.ClientRegistry) }); ok && err == nil {
			user.UseRegistry(cfg.Clients)
		}
		if user, ok := e.(interface{ UseSpace(device.Space) }); ok && err == nil {
			user.UseSpace(cfg.Space)
		}
		return e, err
	}
	e, err := x.serve(cfg, waiting)
	if err != nil {
		return nil, err
	}
	return e, nil
}

// serve opens an NBD export on the socket that waits, or on a new one.
func (x *exports) serve(cfg device.ExportConfig, waiting *inherited.Device) (*device.Export, error) {
	cfg.Dir = x.dir
	cfg.Group = x.group
	cfg.Server = x.server
	cfg.Listener = waiting.Listener(device.SocketPath(x.dir, cfg.Resource))
	return device.OpenExport(cfg)
}

// renewTLS derives the TLS configuration of the NBD port again. Clients with files from before a rotation know only
// the oldest secret.
func (x *exports) renewTLS(cfg *Config, oldestFirst []transport.Secret) error {
	c, err := cfg.nbdTLS(oldestFirst)
	if err == nil {
		x.tls.Store(c)
	}
	return err
}

// tlsConfig returns the TLS configuration of the NBD port, nil for none. It follows changes of the secret.
func (x *exports) tlsConfig(cfg *Config) (*tls.Config, error) {
	list, err := cfg.secrets()
	if err != nil && cfg.NBDTLS.derived() {
		return nil, err
	}
	if err := x.renewTLS(cfg, list); err != nil || x.tls.Load() == nil {
		return nil, err
	}
	c := x.tls.Load().Clone()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return x.tls.Load(), nil }
	return c, nil
}
