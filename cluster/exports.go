package cluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"

	"mars/cluster/daemon/export"
	"mars/device/nbd"
	"mars/internal/sys/logkey"
	"mars/transport"
)

func (c *Config) nbdConfig() nbd.Config {
	return nbd.Config{MaxConns: c.NBDMaxClients, MaxMemory: c.NBDClientMemory}
}

func (n *Node) openExports() error {
	n.exports = export.NewServer(export.ServerConfig{
		Node: n.cfg.Node, Dir: n.cfg.NBDDir, Group: n.cfg.NBDGroup, NBD: n.cfg.nbdConfig(), DefaultExport: n.cfg.NBDDefaultExport,
		Tree: n.tree, Links: n.links, Log: n.log, OpenExport: n.cfg.OpenExport, Listen: n.cfg.Network.Listen,
	})
	n.exports.RemoveStaleSockets(n.leftovers)
	n.leftovers.Adopt()
	if n.cfg.NBDTCP == "" {
		return nil
	}
	secure, err := n.tlsConfig()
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
		if err := n.exports.NBD.ServeTLS(l, secure, secure != nil && n.cfg.NBDTLS.Mode != TLSOn); err != nil {
			n.log.Error("NBD port failed", logkey.Addr, n.cfg.NBDTCP, logkey.Err, err)
		}
	})
	return nil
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

// renewTLS derives the TLS configuration of the NBD port again. Clients with files from before a rotation know only
// the oldest secret.
func (n *Node) renewTLS(oldestFirst []transport.Secret) error {
	c, err := n.cfg.nbdTLS(oldestFirst)
	if err == nil {
		n.nbdTLS.Store(c)
	}
	return err
}

// tlsConfig returns the TLS configuration of the NBD port, nil for none. It follows changes of the secret.
func (n *Node) tlsConfig() (*tls.Config, error) {
	list, err := n.cfg.secrets()
	if err != nil && n.cfg.NBDTLS.derived() {
		return nil, err
	}
	if err := n.renewTLS(list); err != nil || n.nbdTLS.Load() == nil {
		return nil, err
	}
	c := n.nbdTLS.Load().Clone()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return n.nbdTLS.Load(), nil }
	return c, nil
}
