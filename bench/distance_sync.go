package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
)

// syncDifferent measures join-resource with a disk on which all data differs.
func (p *distantPair) syncDifferent(ctx context.Context) (ours, line transfer, err error) {
	err = inOrder(ctx, p.prepareSync(p.amount()), p.profiled(p.timed(&ours, p.join)), p.compare)
	return ours, p.atFullRate(p.amount()), err
}

// syncScattered measures join-resource and rsync with a disk on which one of a hundred blocks of 64 KiB differs.
func (p *distantPair) syncScattered(ctx context.Context) (ours, rsync transfer, err error) {
	size := p.o.syncSize
	change := func(context.Context) error { return spoil(p.b.disk, size) }
	err = inOrder(ctx, p.a.noisyDisk(size, 1), p.b.noisyDisk(size, 1),
		change, p.timed(&rsync, p.copyByRsync), p.compare,
		change, p.create, p.profiled(p.timed(&ours, p.join)), p.compare)
	return ours, rsync, err
}

// copyByRsync updates the disk of b from an rsync daemon beside a, without encryption.
func (p *distantPair) copyByRsync(ctx context.Context) error {
	config, text := p.a.Path("rsyncd.conf"), fmt.Sprintf("use chroot = no\nreverse lookup = no\n[node]\npath = %s\n", p.a.Dir)
	if os.Geteuid() == 0 {
		text += "uid = 0\n" // the default user cannot read the disk
	}
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	return p.connect(func(c *net.TCPConn) error {
		socket, err := c.File()
		if err != nil {
			return err
		}
		defer socket.Close()
		daemon := exec.CommandContext(ctx, "rsync", "--daemon", "--config="+config, "--log-file="+p.a.Path("rsyncd.log"))
		daemon.Stdin = socket // as from inetd: the daemon serves only this connection
		return daemon.Run()
	}, func(addr string) error {
		_, _, err := rsync(ctx, "rsync://"+addr+"/node/disk", p.b.disk)
		return err
	})
}

// connect runs a server for one connection in the east, and a client with its address in the west.
func (p *distantPair) connect(server func(*net.TCPConn) error, client func(addr string) error) error {
	l, err := p.hosts[p.a].Listen()
	if err != nil {
		return err
	}
	served := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			err = errors.Join(server(c.(*net.TCPConn)), c.Close())
		}
		served <- err
	}()
	err = p.hosts[p.b].Do(func() error { return client(l.Addr().String()) })
	l.Close()
	return errors.Join(err, <-served)
}
