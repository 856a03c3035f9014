package admission

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
	"mars/transport"
)

// This file follows changes of the cluster secret.
//
// A cluster changes its secret without an outage: marsadm rotate-secret puts the new one into the file as a second
// line, and the operator copies that file to all nodes. Both secrets admit peers until every node has the new one and
// presents it. Then marsd removes the old one from the file. Each node publishes short identifiers (marks) of its
// secrets in schema.Secrets, beginning with the secret that it presents.

// keyFile is the key of the message about a secret file that cannot be used while marsd goes on with the secret that it
// has.
const keyFile = "wrn-secret-file"

// SecretsConfig connects a Keeper with its node.
type SecretsConfig struct {
	Node     string
	File     string
	Load     func() ([]transport.Secret, error) // reads File; the oldest secret comes first
	Identity *transport.Identity
	Scan     time.Duration                // how often Watch looks for changes
	Links    func() *symlinktree.Snapshot // the links of the cluster, without broken ones
	Tree     *symlinktree.Tree
	Log      *slog.Logger
	Messages message.Board // about the node
}

// Secrets watches the secret file, so that a node takes part in a rotation of the secret without a restart.
type Secrets struct {
	cfg     SecretsConfig
	file    os.FileInfo // as it was when it was read
	secrets []transport.Secret
	marks   []string // of secrets
	used    []string // marks of those in use, the presented one first

	changed func(oldestFirst []transport.Secret) error // nil before Watch: nothing uses the identity yet
}

// OpenSecrets reads the file, and chooses the secrets with which the node starts.
func OpenSecrets(cfg SecretsConfig) (*Secrets, error) {
	k := &Secrets{cfg: cfg}
	return k, k.choose()
}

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

// Watch follows changes of the secret file and of the secrets of other members, until ctx ends. It calls changed when
// the identity uses other secrets, and repeats that if it fails.
func (k *Secrets) Watch(ctx context.Context, changed func(oldestFirst []transport.Secret) error) {
	k.changed = changed
	logged := make(map[string]string)
	report := func(key string, m message.Message) {
		if m.Text != "" && m.Text != logged[key] {
			k.cfg.Log.Error(m.Text)
		}
		logged[key] = m.Text
		k.cfg.Messages.Set(key, m)
	}
	for {
		if err := k.choose(); err != nil {
			report(keyFile, message.Message{Text: "the former cluster secret stays in use: " + err.Error()})
		} else {
			report(keyFile, message.Message{})
			report(message.KeyOldSecret, k.removeOld())
			path, marks := schema.Secrets.Of(k.cfg.Node).To(k.used)
			replica.Put(k.cfg.Tree, k.cfg.Log, path, marks)
		}
		if wait.Sleep(ctx, k.cfg.Scan) != nil {
			return
		}
	}
}

// choose reads the file if it has changed, and takes the next step of a rotation if all other members are ready
// for it.
func (k *Secrets) choose() error {
	st, err := os.Stat(k.cfg.File)
	if err != nil {
		return err
	}
	if k.file == nil || !os.SameFile(k.file, st) || !k.file.ModTime().Equal(st.ModTime()) || k.file.Size() != st.Size() {
		list, err := k.cfg.Load()
		if err != nil {
			return err
		}
		k.file = st
		k.secrets = list
		k.marks = nil
		for _, s := range list {
			k.marks = append(k.marks, s.Mark())
		}
	}
	if len(k.marks) > 1 && slices.Equal(k.used, k.marks[1:]) {
		return nil // the old secret is retired, even if it is still in the file
	}
	use := secretsToUse(k.marks, k.publishedMarks())
	if !slices.Equal(use, k.used) {
		if err := k.change(use); err != nil {
			return err
		}
		k.used = use
	}
	return nil
}

// publishedMarks returns the marks that each other member has published; none for a member that has not.
func (k *Secrets) publishedMarks() (marks [][]string) {
	links := k.cfg.Links()
	for _, host := range symlinktree.Hosts(links) {
		if host != k.cfg.Node && trust.StandingOf(links, host) == trust.Member {
			marks = append(marks, schema.Secrets.Of(host).Get(links))
		}
	}
	return marks
}

// change makes the node present the first secret, and admit peers with any of them.
func (k *Secrets) change(marks []string) error {
	oldestFirst := k.secrets[len(k.secrets)-len(marks):] // a rotation removes the oldest
	shownFirst := slices.Clone(oldestFirst)
	if marks[0] != k.marks[len(k.marks)-len(marks)] {
		slices.Reverse(shownFirst)
	}
	if err := k.cfg.Identity.Use(shownFirst...); err != nil {
		return err
	}
	if k.changed == nil {
		return nil
	}
	k.cfg.Log.Info("cluster secrets in use", "marks", strings.Join(marks, ","))
	return k.changed(oldestFirst)
}

// removeOld removes a retired secret from the file, and returns the reason if it cannot. The rotation completes either
// way.
func (k *Secrets) removeOld() (problem message.Message) {
	if len(k.used) == len(k.marks) {
		return message.Message{}
	}
	if err := transport.ReplaceSecrets(k.cfg.File, k.secrets[len(k.secrets)-1]); err != nil {
		return message.OldSecretMessage(k.cfg.File, err)
	}
	k.cfg.Log.Info("removed the old cluster secret", logkey.Because, "all nodes have the new one")
	return message.Message{}
}
