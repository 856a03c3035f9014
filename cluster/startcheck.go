package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"mars/cluster/internal/daemon/peers"
	"mars/internal/format/schema"
	"mars/internal/sys/procfd"
)

// CheckStart returns everything that would keep a node with this configuration from running: wrong settings, a secret
// or certificate that cannot be used, a port in use. The ports of the marsd that runs on the same root count as free.
func (c *Config) CheckStart() error {
	errs := []error{c.Validate()}
	_, err := os.Readlink(filepath.Join(c.Root, schema.UUID.Path))
	hasCluster := err == nil
	secrets, err := c.secrets()
	if err != nil && (hasCluster || !errors.Is(err, fs.ErrNotExist)) {
		errs = append(errs, err)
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

// checkPort returns why nothing can listen at addr.
func (c *Config) checkPort(what, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err == nil {
		return l.Close()
	}
	if !errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: %w", what, err)
	}
	holder, found := procfd.Listener(addr)
	if !found {
		return fmt.Errorf("%s: %w", what, err)
	}
	if root, err := filepath.EvalSymlinks(c.Root); err == nil && holder.Has(filepath.Join(root, schema.LockFile.Path)) {
		return nil
	}
	return fmt.Errorf("%s %s is in use by %s", what, addr, holder)
}
