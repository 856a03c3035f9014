package cluster

import (
	"fmt"
	"os"
	"path/filepath"

	"mars/cluster/internal/secrets"
	"mars/transport"
)

// watchSecret logs and publishes what is wrong with the secret when that has changed. A cluster needs the secret, and
// marsadm join-cluster reads the message.
func (n *Node) watchSecret(before string) (problem string) {
	if _, err := n.cfg.secret(); err != nil {
		problem = err.Error()
	}
	if problem != "" && problem != before {
		n.log.Warn("no usable cluster secret", keyErr, problem)
	}
	n.messages().Say(msgSecret, problem)
	return problem
}

func (n *Node) openIdentity() error {
	if n.id = n.cfg.Identity; n.id != nil {
		return nil
	}
	secret, err := n.cfg.secret()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(n.cfg.SecretFile), 0o700); err != nil {
		return err // for the key below; it can be missing if MARS_SECRET holds the secret
	}
	n.id, err = transport.NewIdentity(secret, n.cfg.Node, n.cfg.SecretFile+"."+n.cfg.Node+".key")
	if err != nil {
		return fmt.Errorf("identity of node %s: %w", n.cfg.Node, err)
	}
	if n.cfg.Secret != "" {
		return nil
	}
	n.secrets, err = secrets.Open(secrets.Config{
		Node: n.cfg.Node, File: n.cfg.SecretFile, Load: n.cfg.secrets, Identity: n.id, Scan: n.cfg.Scan,
		Links: n.links, Tree: n.tree, Log: n.log, Messages: n.messages(),
	})
	return err
}

// useSecrets passes a change of the cluster secret on to the NBD port, to gossip and to the connections of peers.
func (n *Node) useSecrets(oldestFirst []transport.Secret) error {
	if n.cfg.NBDTCP != "" {
		if err := n.exports.renewTLS(&n.cfg, oldestFirst); err != nil {
			return err
		}
	}
	n.peers.RestartGossip()
	if len(oldestFirst) == 1 { // end the connections that the old secret has admitted; members connect again
		n.server.Disconnect()
	}
	return nil
}
