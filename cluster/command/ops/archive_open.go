package ops

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"mars/cluster/command/control"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/sys/wait"
)

// OpenedArchive is a volume of an open recovery point.
type OpenedArchive struct {
	Volume         string
	Socket, Device string // Device is "" without root, nbdfuse or loop devices
}

// OpenArchive serves the volumes of a recovery point while use runs. Writes go to a temporary file.
func OpenArchive(ctx context.Context, s *control.Session, p *archive.Place, writable bool, use func([]OpenedArchive) error) error {
	view, err := p.View(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "mars-archive-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// A command that was interrupted still has to unmount the device.
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	content := &overlay{read: func(p []byte, addr int64) error { return view.ReadAt(serving, p, addr) }, written: make(map[int64]uint64)}
	content.report = func(err error) { s.Warn("%v", err) }
	quiet := slog.New(slog.DiscardHandler)
	server := nbd.NewServer(nbd.Config{Log: quiet})
	defer func() {
		stop()
		server.Close()
		content.file.Close()
	}()
	if content.file, err = os.Create(filepath.Join(dir, "writes")); err != nil {
		return err
	}
	fuse, err := kernel.OpenFuse(kernel.Config{Node: "archive", Dir: filepath.Join(dir, "dev"), Log: quiet}, filepath.Join(dir, "fuse"))
	if err != nil {
		return err
	}
	var list []OpenedArchive
	for _, v := range p.Layout.Volumes() {
		name := volume.DeviceName("disk", v.Name)
		b := &backend{content, p.Layout, v}
		o := OpenedArchive{Volume: v.Name, Socket: filepath.Join(dir, name+".sock")}
		l, err := net.Listen("unix", o.Socket)
		if err == nil {
			defer l.Close()
			err = server.Add(nbd.Export{Name: name, Backend: b, ReadOnly: !writable, NoTrim: true})
		}
		if err != nil {
			return err
		}
		go server.ServeExport(l, name)
		dev := fuse.Attach(kernel.Spec{Resource: name, Size: v.Size, BlockSize: p.BlockSizes[v.Name], Socket: o.Socket, Index: -1,
			ReadOnly: !writable, Head: func(p []byte) error { return b.ReadAt(p, 0) }, Changed: func() {}})
		defer dev.Leave()
		st := dev.State()
		for st.Link == "" && st.Err == nil {
			if wait.Sleep(ctx, 10*time.Millisecond) != nil {
				break
			}
			st = dev.State()
		}
		o.Device = st.Path
		if st.Err != nil {
			s.Warn("there is only a socket for NBD clients, and no block device: %v", st.Err)
		}
		list = append(list, o)
	}
	if err := use(list); err != nil || content.failure.Load() == nil {
		return err
	}
	return *content.failure.Load()
}
