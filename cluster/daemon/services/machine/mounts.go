package machine

import (
	"golang.org/x/sys/unix"

	"mars/internal/sys/linux"
)

// mount is a mounted file system. Its zero value stands for none.
type mount struct{ linux.Mount }

type mountTable struct{ linux.MountTable }

func (h *host) readMounts() (mountTable, error) {
	table, err := linux.ReadMounts(h.procDir)
	return mountTable{table}, err
}

// at returns the top mount on a directory.
func (t mountTable) at(point string) mount {
	m, _ := t.At(point)
	return mount{m}
}

// writableOf returns a mount through which the file system of a block device can be changed.
func (t mountTable) writableOf(device string) mount {
	number := deviceNumber(device)
	return t.last(func(m mount) bool { return number != 0 && m.Device == number && !m.ReadOnly() })
}

// sharing returns all mounts of the file system of m, such as bind mounts. They include m.
func (t mountTable) sharing(m mount) (list []mount) {
	for _, other := range t.MountTable {
		if m.exists() && other.Device == m.Device {
			list = append(list, mount{other})
		}
	}
	return list
}

func (t mountTable) last(matches func(mount) bool) mount {
	m, _ := t.Last(func(m linux.Mount) bool { return matches(mount{m}) })
	return mount{m}
}

func (m mount) exists() bool { return m.Point != "" }

// isOn reports whether the mount is on the device of that number. For btrfs only the source tells.
func (m mount) isOn(number uint64) bool {
	return number != 0 && (m.Device == number || deviceNumber(m.Source) == number)
}

// deviceNumber returns the number of a device; 0 if there is none.
func deviceNumber(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return uint64(st.Rdev)
}
