package cli

import (
	"context"
	"io"
	"os"
	"strconv"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/device/kernel"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// setBlockSize changes the sector size that clients see, not the data on the device.
func setBlockSize(_ context.Context, j *job, n int64) error {
	v, err := rules.FindVolume(j.Tree, j.Res, j.volume)
	if err != nil {
		return err
	}
	if v.Size%n != 0 {
		return refusal.New("", "its size of %d bytes is no multiple of %d", v.Size, n)
	}
	link := rules.BlockSizeLink(j.Res, v.Name)
	old := link.Text(j.snap())
	if err := j.Apply([]change.Op{change.Set(link.To(n))}); err != nil {
		return err
	}
	j.warnUnusable(v, n, old)
	t := j.snap()
	for _, m := range symlinktree.Members(t, j.Res) {
		if dev := ops.BlockDevice(t, j.Res, m, v.Name); dev != "" {
			j.Warn("%s on %s keeps its block size until it is recreated: umount it, then marsadm secondary %s, "+
				"marsadm primary %s", dev, m, j.Res, j.Res)
		}
	}
	return nil
}

// contentTimeout limits how long set-block-size waits for a disk that hangs.
const contentTimeout = 3 * time.Second

// warnUnusable warns if the data on the device cannot be used with blocks of this size, and names the command that changes it back.
func (j *job) warnUnusable(v volume.Volume, block int64, old string) {
	t := j.snap()
	path := diskstate.VolumeDisk(t, j.Res, j.Node, v).Path
	if path == "" {
		return // no replica here
	}
	if dev := ops.BlockDevice(t, j.Res, j.Node, v.Name); dev != "" && j.DaemonRuns() {
		path = dev // the disk can lack the latest writes
	}
	found := make(chan kernel.Content, 1)
	go func() { found <- contentOf(path) }()
	select {
	case c := <-found:
		if !c.UsableWith(block) {
			if old == "" || old == strconv.FormatInt(block, 10) {
				old = strconv.FormatInt(min(c.Unit, kernel.LargeBlock), 10)
			}
			name := volume.DeviceName(j.Res, v.Name)
			j.Warn("%s has a %s: it cannot be used with blocks of %d bytes. Its data stay; to go back: "+
				"marsadm set-block-size %s %s", name, c, block, name, old)
		}
	case <-time.After(contentTimeout):
		j.Warn("%s does not answer, so it is not known whether its content can be used with blocks of %d bytes", path, block)
	}
}

// contentOf recognises a file system or partition table at the beginning of a disk or block device. It returns nothing if it cannot read
// that.
func contentOf(path string) kernel.Content {
	f, err := os.Open(path)
	if err != nil {
		return kernel.Content{}
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return kernel.Content{}
	}
	head := make([]byte, kernel.ProbeSize)
	n, _ := f.ReadAt(head, 0)
	return kernel.ContentOf(head[:n], size)
}

func getBlockSize(_ context.Context, j *job) error {
	if _, err := rules.FindVolume(j.Tree, j.Res, j.volume); err != nil {
		return err
	}
	return j.printSetting(setting.BlockSize.Row, rules.BlockSizeLink(j.Res, j.volume).Path)
}
