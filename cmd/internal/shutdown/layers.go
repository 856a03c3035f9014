package shutdown

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"mars/device/kernel"
	"mars/internal/sys/linux"
	"mars/internal/sys/systemd"
)

// layer is a user of a device inside the kernel, such as a mount, a swap area or a mapping. No signal stops it.
type layer struct {
	name      string
	isMapping bool // it is a block device itself
	// remove flushes the cached data of the layer, and tears it down. It does not force a layer that is in use.
	remove func(context.Context) error
}

func running(program string, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := systemd.Output(ctx, program, args...)
		return err
	}
}

func writing(attribute, value string) func(context.Context) error {
	return func(context.Context) error { return os.WriteFile(attribute, []byte(value), 0) }
}

func unsupported(what string) func(context.Context) error {
	return func(context.Context) error { return fmt.Errorf("stop %s: %w", what, errors.ErrUnsupported) }
}

// mountLayer returns one mount of a file system. The next search finds another one.
func mountLayer(m kernel.Mount) layer {
	name := "mount " + m.Point
	args := []string{"--recursive", m.Point}
	if m.PID != 0 {
		name += fmt.Sprintf(" of process %d", m.PID)
		args = append(args, "--namespace", strconv.Itoa(m.PID))
	}
	return layer{name: name, remove: running("umount", args...)}
}

// hiddenLayer stands for an exclusive user that the kernel does not list, such as the file system below an overlay.
func hiddenLayer(device string) layer {
	return layer{name: "hidden user of " + device, remove: unsupported("the user of " + device)}
}

func swapLayer(path string) layer {
	return layer{name: "swap area " + path, remove: running("swapoff", path)}
}

// mappingLayer returns the layer of a block device that lies on another one.
func mappingLayer(device string) layer {
	dir := filepath.Join("/sys/block", device)
	l := layer{name: "device " + device, isMapping: true}
	switch {
	case strings.HasPrefix(device, "dm-"):
		name := readLine(dir + "/dm/name")
		l.name = "mapping " + name
		l.remove = running("dmsetup", "remove", "--noudevsync", name) // udevd may have exited
	case strings.HasPrefix(device, "md"):
		l.remove = writing(dir+"/md/array_state", "clear") // as mdadm --stop
	case strings.HasPrefix(device, "loop"):
		l.remove = running("losetup", "-d", "/dev/"+device)
	default:
		l.remove = unsupported(device)
	}
	return l
}

func targetLayer(t linux.Target) layer {
	l := layer{name: t.String(), remove: writing(t.Dir+"/enable", "0")}
	if t.Kind == linux.SCSI {
		l.remove = func(context.Context) error { return removeBackstore(t.Dir) }
	}
	return l
}

// removeBackstore removes a backstore of LIO, target/core/HBA/NAME, which cannot be disabled. The links of its LUNs
// have to go first.
func removeBackstore(dir string) error {
	links, _ := filepath.Glob(filepath.Join(dir, "../../../*/*/tpgt_*/lun/lun_*/*"))
	for _, link := range links {
		if to, _ := filepath.EvalSymlinks(link); to != dir {
			continue
		}
		if err := os.Remove(link); err != nil {
			return err
		}
	}
	return os.Remove(dir)
}
