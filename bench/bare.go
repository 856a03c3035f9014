package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/nbdclient"
)

// startBare starts bench/bare on a disk, with further arguments.
func startBare(ctx context.Context, bin, dir, disk string, args ...string) (*server, error) {
	s := &server{name: "bare", socket: filepath.Join(dir, "sock"), disk: disk, logs: filepath.Join(dir, "log")}
	s.settle = func(ctx context.Context) error { return settleBare(ctx, s) }
	args = append([]string{"-socket", s.socket, "-disk", disk, "-log", s.logs}, args...)
	if err := s.run(ctx, exec.Command(filepath.Join(bin, "bare"), args...)); err != nil {
		return nil, err
	}
	return s, s.await()
}

// startBarePair is startBare with a replica, whose files are in o.replicaDir.
func startBarePair(ctx context.Context, o options, bin, dir, disk string, args ...string) (*server, error) {
	address, err := freeAddress("127.0.0.62")
	if err != nil {
		return nil, err
	}
	replicaDir := o.replicaDir(dir, "bare")
	ownDisk := filepath.Join(replicaDir, "disk")
	if err := os.Mkdir(replicaDir, 0o700); err != nil {
		return nil, err
	}
	if err := makeDisk(ownDisk, o.size); err != nil {
		return nil, err
	}
	b, err := startBare(ctx, bin, replicaDir, ownDisk, append([]string{"-listen", address}, args...)...)
	if err != nil {
		return nil, err
	}
	a, err := startBare(ctx, bin, dir, disk, append([]string{"-replica", address}, args...)...)
	if err != nil {
		b.stop()
		return nil, err
	}
	a.replicaLogs = b.logs
	alone := a.stop
	a.stop = func() { alone(); b.stop(); os.RemoveAll(replicaDir) }
	return a, nil
}

// replicaDir returns the directory for the replica of a server whose own files are in dir.
func (o options) replicaDir(dir, server string) string {
	if o.replicaApart {
		return filepath.Join(o.tmpfs, fmt.Sprintf("mars-bench-%d-%s", os.Getpid(), server))
	}
	return filepath.Join(dir, "replica")
}

// settleBare makes bench/bare and its replica write everything back and free their logs.
func settleBare(ctx context.Context, s *server) error {
	r, err := nbdclient.DialRaw(ctx, "unix", s.socket)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err = r.Go("", false); err == nil {
		err = r.Send(nbdclient.RequestHeader(nbdproto.CmdCache, 0, 0, 0, 0))
	}
	if err == nil {
		_, err = r.ReadReply()
	}
	if err != nil {
		return fmt.Errorf("settle %s: %w: %s", s.name, err, s.proc.Log.Text())
	}
	return nil
}
