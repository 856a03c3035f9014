package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/daemon/replica"
	"mars/internal/sys/linux"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// processes are the clients of the unix sockets. Their file is not synced: no process outlasts a power cut.
type processes struct {
	r    *replica.Replica
	path string
	list []*process
}

// process is a client of one volume, or of a snapshot.
type process struct {
	PID    int               `json:"pid"`
	Start  string            `json:"start"` // distinguishes the process from a later one with the same PID
	Name   string            `json:"name"`
	Volume string            `json:"volume,omitempty"` // of a snapshot: the name of its device
	Epoch  symlinktree.Stamp `json:"epoch"`
	Since  symlinktree.Stamp `json:"since"`

	open      int  // connections
	mayReturn bool // marsd has ended one of them
	insists   bool // it was refused after the administrator had dismissed it
}

// processFile is the content of the file.
type processFile struct {
	Version   int        `json:"version"`
	Processes []*process `json:"processes"`
}

func loadProcesses(r *replica.Replica, dir string) processes {
	if dir == "" {
		return processes{r: r}
	}
	var file processFile
	path := filepath.Join(dir, "."+string(r.Res)+".clients")
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Log.Warn("cannot read the clients of the earlier marsd", logkey.Path, path, logkey.Err, err)
	}
	return processes{r, path, slices.DeleteFunc(file.Processes, func(p *process) bool { return p == nil })}
}

func (l *processes) save() {
	if err := l.write(); err != nil {
		l.r.Log.Error("cannot store the clients for the next marsd", logkey.Path, l.path, logkey.Err, err)
	}
}

func (l *processes) write() error {
	if len(l.list) == 0 || l.path == "" {
		return os.RemoveAll(l.path)
	}
	text, err := json.Marshal(processFile{Version: 1, Processes: l.list})
	if err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS, l.path, text, false)
}

func (l *processes) index(pid int, volume string) int {
	return slices.IndexFunc(l.list, func(p *process) bool { return p.PID == pid && p.Volume == volume })
}

func (l *processes) anyDisconnected() bool {
	return slices.ContainsFunc(l.list, func(p *process) bool { return p.open == 0 })
}

func (l *processes) admit(v validity, pid int, volume string) error {
	l.update(v)
	if i := l.index(pid, volume); i >= 0 {
		p := l.list[i]
		if p.stale(v) {
			if !p.insists && !p.awaited(v) {
				p.insists = true
				l.r.Wake()
			}
			return fmt.Errorf("process %d may have seen writes that are gone: restart it", pid)
		}
		p.open++
		p.mayReturn = false
		l.update(v)
		return nil
	}
	// nbdfuse never reconnects, and the users of its device are counted.
	if name, start := identify(pid); start != "" && name != "nbdfuse" && pid != os.Getpid() {
		p := &process{PID: pid, Start: start, Name: name, Volume: volume, Epoch: v.epoch, Since: l.r.Tree.Clock().Now(), open: 1}
		l.list = append(l.list, p)
		l.save()
	}
	return nil
}

func (l *processes) release(pid int, volume string, mayReturn bool) {
	i := l.index(pid, volume)
	if i < 0 {
		return
	}
	p := l.list[i]
	p.mayReturn = p.mayReturn || mayReturn
	p.open = max(0, p.open-1)
	if p.open == 0 && !p.mayReturn {
		l.list = slices.Delete(l.list, i, i+1)
		l.save()
	}
}

// update forgets the absent processes that have ended, and keeps marsadm admit-clients from applying to connected ones.
func (l *processes) update(v validity) {
	before, renewed := len(l.list), false
	l.list = slices.DeleteFunc(l.list, func(p *process) bool { return p.open == 0 && !p.runs() })
	for _, p := range l.list {
		if p.open > 0 && p.Since < v.admitted {
			p.Since, renewed = v.admitted, true
		}
	}
	if renewed || len(l.list) != before {
		l.save()
	}
}

// names describes the processes without a connection: those that may return, and those that are refused.
func (l *processes) names(v validity) (absent, refused []string) {
	for _, p := range l.list {
		switch name := p.String(); {
		case !p.awaited(v) || p.ofSnapshot():
		case !p.stale(v):
			absent = append(absent, name)
		default:
			refused = append(refused, name)
		}
	}
	return absent, refused
}

// insisting describes the dismissed processes that have tried to connect again, and were refused.
func (l *processes) insisting(v validity) (names []string) {
	for _, p := range l.list {
		if p.insists && p.stale(v) {
			names = append(names, p.String())
		}
	}
	return names
}

func (p *process) String() string { return fmt.Sprintf("%s (process %d)", p.Name, p.PID) }

// awaited reports whether the process has no connection, and the administrator has not dismissed it. A dismissed process
// is not counted, but it is still refused in another epoch. It is reported only if it tries to connect.
func (p *process) awaited(v validity) bool { return p.open == 0 && p.Since >= v.admitted }

func (p *process) stale(v validity) bool { return p.Epoch != v.epoch && !p.ofSnapshot() }

func (p *process) ofSnapshot() bool { return strings.Contains(p.Volume, "@") }

func (p *process) runs() bool {
	_, start := identify(p.PID)
	return start == p.Start
}

// identify returns the printable name of a process, and the time of its start; "" if it has ended.
func identify(pid int) (name, start string) {
	const state, startTime = 0, 19 // fields after the name, see proc(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(stat), "(")
	command, afterCommand, _ := strings.CutLast(rest, ")")
	fields := strings.Fields(afterCommand)
	if len(fields) <= startTime || fields[state] == "Z" {
		return "", ""
	}
	quoted := strconv.QuoteToASCII(command)
	return quoted[1 : len(quoted)-1], fields[startTime] + "," + linux.BootID()
}
