package machine

import (
	"os"
	"path/filepath"
	"strings"

	"mars/internal/sys/linux"
	"mars/internal/sys/systemd"
)

// RunDir can be on a disk, so each boot has its own directory in it.
const bootPrefix = "boot-"

// bootDir returns the directory of this boot. It has the ID as systemd prints it.
func (h *host) bootDir() string {
	return filepath.Join(h.RunDir, bootPrefix+strings.ReplaceAll(linux.BootID(), "-", ""))
}

func (h *host) removeFormerBoots() {
	dirs, _ := os.ReadDir(h.RunDir) // it is missing until the first start
	for _, dir := range dirs {
		path := filepath.Join(h.RunDir, dir.Name())
		if strings.HasPrefix(dir.Name(), bootPrefix) && path != h.bootDir() {
			_ = os.RemoveAll(path) // nothing reads what stays
		}
	}
}

// startedPattern returns the path of the record of a start for a guard. That outlasts a boot, so systemd inserts the ID.
func (m *machine) startedPattern() string {
	return filepath.Join(systemd.Literal(m.RunDir), bootPrefix+"%b", systemd.Literal(string(m.res)), filepath.Base(string(m.started)))
}
