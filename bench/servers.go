package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/testkit/realnode"
)

// server is an NBD server under test on a unix socket.
type server struct {
	name   string
	socket string
	export string
	disk   string      // file with its data, if any
	pprof  string      // socket for profiles
	tls    *tls.Config // if set, socket is a TCP address
	proc   *realnode.Process
	stop   func()
	settle func(context.Context) error // if set, waits until the server has done the work that a load has left

	logs, replicaLogs string                      // patterns of its logfiles and of their copies, if any
	deleteLogs        func(context.Context) error // if set, deletes the logs that settle keeps because they are new
}

func (s *server) uri() string { return fmt.Sprintf("nbd+unix:///%s?socket=%s", s.export, s.socket) }

// starter starts a new server with a device of o.size bytes.
type starter struct {
	name    string
	unsafe  string                                                            // why it is excluded from loads with FLUSH or FUA
	foreign bool                                                              // measured with fio's NBD client
	start   func(ctx context.Context, o options, dir string) (*server, error) // nil: no server
	bare    func(ctx context.Context, o options, l load) (result, error)      // replaces a server
}

// starters returns marsd, which is the first, and everything that it is compared with.
func starters(bin string) []starter {
	peer := func(name string, args func(disk, sock string, size int64) []string) func(context.Context, options, string) (*server, error) {
		return func(ctx context.Context, o options, dir string) (*server, error) {
			disk, err := preparedDisk(o, name)
			if err != nil {
				return nil, err
			}
			sock := filepath.Join(dir, "sock")
			s := &server{name: name, socket: sock, disk: disk}
			line := args(disk, sock, o.size)
			if err := s.run(ctx, exec.Command(line[0], line[1:]...)); err != nil {
				return nil, err
			}
			return s, s.await()
		}
	}
	mars := func(ctx context.Context, o options, dir string) (*server, error) { return startMars(ctx, o, bin, dir) }
	qemu := func(cache string) func(disk, sock string, _ int64) []string {
		return func(disk, sock string, _ int64) []string {
			return []string{"qemu-nbd", "-f", "raw", "--cache=" + cache, "-t", "-e", "16", "-k", sock, disk}
		}
	}
	return []starter{
		{name: "marsd", start: mars},
		{name: "nbdkit file", start: peer("nbdkit file", func(disk, sock string, _ int64) []string {
			return []string{"nbdkit", "-f", "-U", sock, "file", disk}
		})},
		{name: "qemu-nbd writeback", start: peer("qemu-nbd writeback", qemu("writeback"))},
		{name: "qemu-nbd none", start: peer("qemu-nbd none", qemu("none"))},
		{name: "go-nbd", unsafe: "no FLUSH, no FUA", start: peer("go-nbd", func(disk, sock string, _ int64) []string {
			return []string{filepath.Join(bin, "gonbd"), sock, disk}
		})},
		{name: "nbdkit memory", unsafe: "not durable", start: func(ctx context.Context, o options, dir string) (*server, error) {
			s := &server{name: "nbdkit memory", socket: filepath.Join(dir, "sock")}
			if err := s.run(ctx, exec.Command("nbdkit", "-f", "-U", s.socket, "memory", fmt.Sprint(o.size))); err != nil {
				return nil, err
			}
			if err := s.await(); err != nil {
				return nil, err
			}
			// The first write allocates its memory. The files of the other servers are already allocated.
			fill := load{block: 1 << 20, seq: true, depth: 4, conns: 1, count: o.size >> 20}
			_, err := drive(ctx, s, fill, o)
			return s, err
		}},
		{name: "raw file (fio)"},
		{name: "marsd (fio nbd)", foreign: true, start: mars},
		{name: "nbdkit file (fio nbd)", foreign: true, start: peer("nbdkit file", func(disk, sock string, _ int64) []string {
			return []string{"nbdkit", "-f", "-U", sock, "file", disk}
		})},
	}
}

// preparedDisk returns the file for a server. It is created and written once.
func preparedDisk(o options, name string) (string, error) {
	if o.oneDisk {
		name = "all"
	}
	path := filepath.Join(o.dir, strings.NewReplacer(" ", "-", "(", "", ")", "").Replace(name)+".disk")
	if st, err := os.Stat(path); err == nil && st.Size() == o.size {
		return path, nil
	}
	return path, makeDisk(path, o.size)
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

func makeDisk(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// The file is not sparse, so that no measurement includes allocation.
	buf := make([]byte, 1<<20)
	for i := range buf {
		buf[i] = byte(i * 7)
	}
	for off := int64(0); off < size; off += int64(len(buf)) {
		if _, err := f.Write(buf[:min(int64(len(buf)), size-off)]); err != nil {
			return err
		}
	}
	return f.Sync()
}

// run starts the process, which the end of ctx kills. stop ends it and waits for its end.
func (s *server) run(ctx context.Context, cmd *exec.Cmd) error {
	p, err := realnode.Start(cmd, realnode.Log(s.socket+".log"))
	if err != nil {
		return fmt.Errorf("%s: %w (make deps installs it)", cmd.Args[0], err)
	}
	context.AfterFunc(ctx, p.Kill)
	s.proc = p
	s.stop = func() { _ = p.Stop() } // not all servers handle SIGTERM
	return nil
}

// await waits until the server accepts connections.
func (s *server) await() error {
	err := s.proc.Await(20*time.Second, s.name+" serves "+s.socket, func() bool {
		c, err := net.Dial("unix", s.socket)
		return err == nil && c.Close() == nil
	})
	if err != nil {
		s.proc.Kill()
	}
	return err
}
