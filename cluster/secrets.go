package cluster

import (
	"context"
	"crypto/tls"
	"os"
	"slices"
	"strings"
	"time"

	"mars/internal/message"
	"mars/internal/oldsecret"
	"mars/symlinktree"
	"mars/transport"
)

// A cluster changes its secret without an outage: marsadm rotate-secret puts the new one into the file as a second
// line, and the operator copies that file to all nodes. Both secrets admit peers until every node has the new one and
// presents it. Then marsd removes the old one from the file. Each node publishes the marks of its secrets in
// symlinktree.SecretsPath, that of the presented one first.

// secretsToUse returns the marks of the secrets that a node uses, the presented one first. have are those of its file,
// the oldest first; others has what every other member has published.
func secretsToUse(have []string, others [][]string) []string {
	if len(have) < 2 {
		return have
	}
	last, next := have[0], have[1]
	switch {
	case slices.ContainsFunc(others, func(marks []string) bool { return !slices.Contains(marks, next) }):
		return []string{last, next}
	case slices.ContainsFunc(others, func(marks []string) bool { return marks[0] != next }):
		return []string{next, last}
	}
	return []string{next}
}

// watchSecrets follows changes of the secret file and of the secrets of other members.
func (n *Node) watchSecrets(ctx context.Context) {
	if n.cfg.Identity != nil || n.cfg.Secret != "" {
		return // there is no file that can change
	}
	logged := make(map[string]string)
	report := func(key string, m message.Message) {
		if m.Text != "" && m.Text != logged[key] {
			n.log.Error(m.Text)
		}
		logged[key] = m.Text
		n.messages().Set(key, m)
	}
	for {
		if err := n.chooseSecrets(); err != nil {
			report(msgSecretFile, message.Message{Text: "the former cluster secret stays in use: " + err.Error()})
		} else {
			report(msgSecretFile, message.Message{})
			report(message.KeyOldSecret, n.removeOldSecret())
			n.put(symlinktree.SecretsPath(n.cfg.Node), strings.Join(n.secrets.used, ","))
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(n.cfg.Scan):
		}
	}
}

// secretState is what watchSecrets has read and chosen.
type secretState struct {
	file    os.FileInfo // as it was when it was read
	secrets []transport.Secret
	marks   []string // of secrets
	used    []string // marks of those in use, the presented one first
}

// chooseSecrets reads the file if it has changed, and takes the next step of a rotation if all other members are ready
// for it.
func (n *Node) chooseSecrets() error {
	k := &n.secrets
	st, err := os.Stat(n.cfg.SecretFile)
	if err != nil {
		return err
	}
	if k.file == nil || !os.SameFile(k.file, st) || !k.file.ModTime().Equal(st.ModTime()) || k.file.Size() != st.Size() {
		list, err := n.cfg.secrets()
		if err != nil {
			return err
		}
		k.file, k.secrets, k.marks = st, list, nil
		for _, s := range list {
			k.marks = append(k.marks, s.Mark())
		}
	}
	if len(k.marks) > 1 && slices.Equal(k.used, k.marks[1:]) {
		return nil // the old secret has ended, even if it is still in the file
	}
	use := secretsToUse(k.marks, n.publishedMarks())
	if !slices.Equal(use, k.used) {
		if err := n.changeSecrets(use); err != nil {
			return err
		}
		k.used = use
	}
	return nil
}

// publishedMarks returns the marks that each other member has published; one "" for a member that has not.
func (n *Node) publishedMarks() (marks [][]string) {
	links := n.links()
	for _, host := range symlinktree.Hosts(links) {
		if host != n.cfg.Node {
			v, _ := links.Get(symlinktree.SecretsPath(host))
			marks = append(marks, strings.Split(v, ","))
		}
	}
	return marks
}

// changeSecrets makes the node present the first secret, and admit peers with any of them.
func (n *Node) changeSecrets(marks []string) error {
	oldestFirst := n.secrets.secrets[len(n.secrets.secrets)-len(marks):] // a rotation removes the oldest
	shownFirst := slices.Clone(oldestFirst)
	if marks[0] != n.secrets.marks[len(n.secrets.marks)-len(marks)] {
		slices.Reverse(shownFirst)
	}
	if err := n.id.Use(shownFirst...); err != nil {
		return err
	}
	if n.server == nil { // at the start: nothing uses the identity yet
		return nil
	}
	n.log.Info("cluster secrets in use", "marks", strings.Join(marks, ","))
	if n.cfg.NBDTCP != "" {
		if err := n.renewNBDTLS(oldestFirst); err != nil {
			return err
		}
	}
	n.peers.RestartGossip()
	if len(marks) == 1 { // end the connections that the old secret has admitted; members connect again
		n.server.Disconnect()
	}
	return nil
}

// renewNBDTLS derives the TLS configuration of the NBD port again. Clients with files from before a rotation know only
// the oldest secret.
func (n *Node) renewNBDTLS(oldestFirst []transport.Secret) error {
	c, err := n.cfg.nbdTLS(oldestFirst)
	if err == nil {
		n.nbdTLS.Store(c)
	}
	return err
}

// nbdTLSConfig returns the TLS configuration of the NBD port, nil for none. It follows changes of the secret.
func (n *Node) nbdTLSConfig() (*tls.Config, error) {
	list, err := n.cfg.secrets()
	if err != nil && n.cfg.NBDTLS.derived() {
		return nil, err
	}
	if err := n.renewNBDTLS(list); err != nil || n.nbdTLS.Load() == nil {
		return nil, err
	}
	c := n.nbdTLS.Load().Clone()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return n.nbdTLS.Load(), nil }
	return c, nil
}

// removeOldSecret removes a secret that has ended from the file. It returns why it cannot, if so. The change of the
// secret does not depend on it.
func (n *Node) removeOldSecret() (problem message.Message) {
	k := &n.secrets
	if len(k.used) == len(k.marks) {
		return message.Message{}
	}
	if err := transport.ReplaceSecrets(n.cfg.SecretFile, k.secrets[len(k.secrets)-1]); err != nil {
		return oldsecret.Message(n.cfg.SecretFile, err)
	}
	return message.Message{}
}
