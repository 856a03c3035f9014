package clients

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// A run is a period in which a member is up without interruption. A promise names the run of each other member, and
// ends with any of these runs, for two reasons. A member confirms before it syncs, so it can lose the withdrawal in a
// power cut. And while it is down, the primary can leave synchronous mode. A primary that
// still keeps its promise repeats it for the new run.

// maxRestart is the longest clean restart of marsd that does not end a run. A failover script can restart marsd to give
// it the address of the port.
const maxRestart = 30 * time.Second

// runFile passes a run to the next marsd. It is not synced, because it counts only in one boot.
type runFile struct {
	Version int               `json:"version"`
	Run     symlinktree.Stamp `json:"run"`
	Boot    string            `json:"boot"`
	Stopped time.Duration     `json:"stopped"` // since the boot
}

// beginRun continues the run that an earlier marsd has left in dir, or begins a new one.
func (g *Registry) beginRun(dir string) {
	g.run = g.r.Tree.Clock().Now()
	if dir == "" {
		return
	}
	g.runPath = filepath.Join(dir, "."+string(g.r.Res)+".run")
	left, err := takeRunFile(g.runPath)
	sameBoot := left.Boot != "" && left.Boot == linux.BootID()
	if err == nil && sameBoot && linux.Uptime()-left.Stopped <= maxRestart {
		g.run = left.Run
	}
}

func (f runFile) write(path string) error {
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil { // a secondary need not have had a socket
		return err
	}
	return vfs.WriteFile(vfs.OS, path, text, false)
}

// takeRunFile reads a file and removes it, so that it does not count after a crash.
func takeRunFile(path string) (file runFile, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return file, err
	}
	if err := os.Remove(path); err != nil {
		return file, err
	}
	err = json.Unmarshal(text, &file)
	return file, err
}

// LeaveRun lets the next marsd continue the run, if a promise depends on it. It is called at a clean shutdown.
func (g *Registry) LeaveRun() {
	if g.runPath == "" || !g.hasPromiseOfPeer() {
		return
	}
	file := runFile{Version: 1, Run: g.run, Boot: linux.BootID(), Stopped: linux.Uptime()}
	if err := file.write(g.runPath); err != nil {
		g.r.Log.Warn("cannot store the run for the next marsd", logkey.Path, g.runPath, logkey.Err, err)
	}
}

// hasPromiseOfPeer reports whether another member has made a promise to the present run.
func (g *Registry) hasPromiseOfPeer() bool {
	s := g.r.Tree.Snapshot()
	for _, m := range symlinktree.Members(s, g.r.Res) {
		if schema.FlushedAt.Of(g.r.Res, m).Get(s).Runs[g.r.Node] == g.run {
			return true
		}
	}
	return false
}

// publishRun tells the primary to which run its promise goes.
func (g *Registry) publishRun() {
	link := schema.MemberRun.Of(g.r.Res, g.r.Node)
	ordered, _ := g.modeSync()
	needed := ordered || link.Exists(g.r.Tree)
	if needed && g.r.Member() {
		replica.OwnedBy(g.r, link).Put(g.run)
	}
}

// runsOf returns the runs of the members other than primary.
func runsOf(s *symlinktree.Snapshot, r symlinktree.Resource, primary string) map[string]symlinktree.Stamp {
	runs := make(map[string]symlinktree.Stamp)
	for _, m := range symlinktree.Members(s, r) {
		if m != primary {
			runs[m] = schema.MemberRun.Of(r, m).Get(s)
		}
	}
	return runs
}
