package cluster

import (
	"fmt"
	"os"
	"path/filepath"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// watchSecret logs and publishes what is wrong with the secret when that has changed. A cluster needs the secret, and
// marsadm join-cluster reads the message.
func (n *Node) watchSecret(before string) (problem string) {
	if _, err := n.cfg.secret(); err != nil {
		problem = err.Error()
	}
	if problem != "" && problem != before {
		n.log.Warn("no usable cluster secret", logkey.Err, problem)
	}
	n.messages().Say(message.KeySecret, problem)
	return problem
}

func (n *Node) openIdentity() error {
	n.id = n.cfg.Identity
	if n.id != nil {
		return nil
	}
	secret, err := n.cfg.secret()
	if err != nil {
		return err
	}
	if n.id, err = n.cfg.newIdentity(secret); err != nil {
		return err
	}
	if n.cfg.Secret != "" {
		return nil
	}
	n.secrets, err = admission.OpenSecrets(admission.SecretsConfig{
		Node: n.cfg.Node, File: n.cfg.SecretFile, Load: n.cfg.secrets, Identity: n.id, Scan: n.cfg.Scan,
		Links: n.links, Tree: n.tree, Log: n.log, Messages: n.messages(),
	})
	return err
}

// useSecrets passes a change of the cluster secret on to the NBD port, to gossip and to the connections of peers.
func (n *Node) useSecrets(oldestFirst []transport.Secret) error {
	if n.cfg.NBDTCP != "" {
		if err := n.renewTLS(oldestFirst); err != nil {
			return err
		}
	}
	n.peers.RestartGossip()
	if len(oldestFirst) == 1 { // end the connections that the old secret has admitted; members connect again
		n.server.Disconnect()
	}
	return nil
}

// keyFile returns the path of the key of the node.
func (c *Config) keyFile() string {
	file := c.SecretFile + "." + c.Node + ".key"
	if _, err := os.Lstat(file); err != nil && c.Secret != "" {
		// A container that gets its secret from the environment may keep only its root.
		file = filepath.Join(c.Root, schema.KeyFile.Of(c.Node).Path)
	}
	return file
}

// newIdentity returns the identity of the node with a secret. It creates the key of the node at its first use.
func (c *Config) newIdentity(secret transport.Secret) (*transport.Identity, error) {
	file := c.keyFile()
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	id, err := transport.NewIdentity(secret, c.Node, file)
	if err != nil {
		return nil, fmt.Errorf("identity of node %s: %w", c.Node, err)
	}
	return id, nil
}

// pinOwnKey publishes the key of this node if the cluster has none for it.
func (n *Node) pinOwnKey() {
	if schema.UUID.Is(n.tree, symlinktree.AnyUUID) {
		return // the cluster may have another one
	}
	if err := n.authenticator.PinFirst(n.cfg.Node, n.id.Key()); err != nil {
		n.log.Error("cannot write link", logkey.Path, schema.Key.Of(n.cfg.Node).Path, logkey.Err, err)
	}
}
