package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"mars/cluster/daemon/admission"
	"mars/cluster/daemon/peers"
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/symlinktree"
	"mars/transport"
)

// CheckStart returns everything that would keep a node with this configuration from running: wrong settings, a secret
// or certificate that cannot be used, a port in use, a running node of an incompatible release. The ports of the marsd
// that runs on the same root count as free.
func (c *Config) CheckStart() error {
	errs := []error{c.Validate()}
	_, err := os.Readlink(filepath.Join(c.Root, schema.UUID.Path))
	hasCluster := err == nil
	secrets, err := c.secrets()
	if err != nil && (hasCluster || !errors.Is(err, fs.ErrNotExist)) {
		errs = append(errs, err)
	}
	if hasCluster && len(secrets) > 0 {
		errs = append(errs, c.checkReleases(secrets))
	}
	if addr, err := peers.DataAddr(c.Bind); err == nil {
		errs = append(errs, c.checkPort("data port", addr))
	}
	if c.NBDTCP != "" {
		errs = append(errs, c.checkPort("NBD port", c.NBDTCP))
		if len(secrets) > 0 || !c.NBDTLS.derived() {
			if _, err := c.nbdTLS(secrets); err != nil {
				errs = append(errs, fmt.Errorf("TLS of the NBD port: %w", err))
			}
		}
	}
	return errors.Join(errs...)
}

// checkReleases returns an error if this program and a running node would refuse each other, unless this release has run
// here already. Then its start splits nothing.
func (c *Config) checkReleases(secrets []transport.Secret) error {
	tree, err := symlinktree.Open(c.Root, symlinktree.Options{Node: c.Node, ReadOnly: true, Lazy: true})
	if err != nil {
		return err
	}
	hosts := slices.DeleteFunc(symlinktree.Hosts(tree), func(host string) bool { return host == c.Node })
	own, _ := buildtag.ReleaseOf(tree, c.Node)
	if len(hosts) == 0 || own.Level == buildtag.Current().Level {
		return nil
	}
	keyFile := c.keyFile()
	if _, err := os.Lstat(keyFile); err != nil { // a check must not make the key, perhaps with a wrong owner
		dir, err := os.MkdirTemp("", "marsd-check")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		keyFile = filepath.Join(dir, "key")
	}
	id, err := transport.NewIdentity(secrets[0], c.Node, keyFile)
	if err != nil {
		return err
	}
	if err := id.Use(secrets...); err != nil {
		return err
	}
	log := slog.New(slog.DiscardHandler)
	authenticator := &admission.Authenticator{Node: c.Node, Tree: tree, Now: time.Now, Log: log}
	if err := peers.CheckReleases(context.Background(), id, authenticator, transport.Config{Log: log}, hosts); err != nil {
		return fmt.Errorf("%w; stop marsd on all nodes, upgrade them, and start them", err)
	}
	return nil
}

// checkPort returns why nothing can listen at addr.
func (c *Config) checkPort(what, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err == nil {
		return l.Close()
	}
	if !errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: %w", what, err)
	}
	holder, found := linux.ListeningProcess(addr)
	if !found {
		return fmt.Errorf("%s: %w", what, err)
	}
	if root, err := filepath.EvalSymlinks(c.Root); err == nil && holder.Has(filepath.Join(root, schema.LockFile.Path)) {
		return nil
	}
	return fmt.Errorf("%s %s is in use by %s", what, addr, holder)
}
