package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/symlinktree"
)

// quietTime is the time without requests after which the primary has published the end of its log, and has written it
// to its disk.
const quietTime = 2 * time.Second

// checkGreen: while marsadm why reports no problem on any member, each disk is a prefix of the history of the device,
// and equals the device if the application is quiet. A screen cannot show what its node has not received yet, so the
// check waits until the members know each other's logs.
func (w *world) checkGreen(when string) {
	device := w.onlyDevice()
	if device == nil || w.failed() {
		return
	}
	members := w.informedMembers(device.n)
	wrong := w.wrongDisk(device, members)
	if wrong == "" {
		return
	}
	began := w.now()
	if slices.ContainsFunc(members, func(n *node) bool { return len(n.admin) > 0 || !n.why().green() }) {
		return
	}
	if w.now() == began { // otherwise the screens are younger than the disks
		w.violation("green", "%s: marsadm why reports no problem on any member, but %s", when, wrong)
	}
}

// green reports whether the screen shows a current disk and no problem. A wrong clock or an ended snapshot says
// nothing about the replicas, and a backlog that does not grow is no warning.
func (s screen) green() bool {
	for _, r := range s.Reasons {
		if !slices.Contains([]string{"primary-fine", "secondary-fine", "clock-off", "snapshot-ended", "backlog-remains"}, r.Condition) {
			return false
		}
	}
	return s.DiskState == "UpToDate"
}

// informedMembers returns the members if all nodes run, and each member knows the designation of p, the size of the
// device, and the log at which each other member is. Otherwise nil.
func (w *world) informedMembers(p *node) (members []*node) {
	for _, n := range w.nodes {
		if n.snapshot() == nil || n.files().Frozen() {
			return nil
		}
		if n.isMember() {
			members = append(members, n)
		}
	}
	logOf := func(viewer, n *node) symlinktree.Replay {
		rep, _ := value.ParseReplay(viewer.get(schema.Replay.Of(res, n.name).Path))
		return symlinktree.Replay{Seq: rep.Seq, Origin: rep.Origin}
	}
	for _, viewer := range members {
		if viewer.get(schema.Primary.Of(res).Path) != p.name || viewer.get(schema.Size.Of(res).Path) != p.get(schema.Size.Of(res).Path) ||
			slices.ContainsFunc(members, func(n *node) bool { return logOf(viewer, n) != logOf(n, n) }) {
			return nil
		}
	}
	return members
}

// wrongDisk describes a disk that does not fit the device; "" if all fit, or if one is not consistent by its links.
func (w *world) wrongDisk(device *session, members []*node) string {
	var content []byte // of the device, if the disks must equal it
	end := schema.Replay.Of(res, device.n.name).Path
	if device.quiet() && !slices.ContainsFunc(members, func(n *node) bool { return n.get(end) != device.n.get(end) }) {
		var err error
		if content, err = device.content(); err != nil {
			return ""
		}
	}
	wrong := ""
	for _, n := range members {
		s := n.snapshot()
		rep, ok := position(s, n.name)
		if !ok {
			return ""
		}
		disk, err := w.repaired(n.files(), rep)
		if err != nil {
			return "" // checkDisk reports it
		}
		if k := differWherePresent(disk, content); k >= 0 {
			wrong = fmt.Sprintf("the disk of %s at %v differs at %d from the quiet device on %s", n.name, rep, k, device.n.name)
		} else if err := device.hist.prefixError(w.devicePart(disk, s, n.name)); err != nil {
			wrong = fmt.Sprintf("the disk of %s at %v is no prefix of history %d of the device on %s: %v", n.name, rep, device.hist.id, device.n.name, err)
		}
	}
	return wrong
}

// quiet reports whether the device has had no request for quietTime.
func (s *session) quiet() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flying == 0 && s.w.now()-s.active >= quietTime
}

// prefixError returns why img is no prefix of h; nil if it is one. A journal that begins with an image cannot judge
// older states, so the journal before it does.
func (h *writeHistory) prefixError(img []byte) error {
	err := h.judge(img, oracle.OrderOnly).Err()
	if first := h.root(); err != nil && first.rebased && !first.parent.closed.Load() && first.parent.prefixError(img) == nil {
		return nil
	}
	return err
}

// root returns the history with which the journal of h begins.
func (h *writeHistory) root() *writeHistory {
	for h.parent != nil && !h.rebased {
		h = h.parent
	}
	return h
}

// problemShown returns the first screen that is not green; "" if there is none. The disks work again, so the
// administrator clears their errors.
func (w *world) problemShown() (problem string) {
	for _, n := range w.nodes {
		if !n.isMember() {
			continue
		}
		s := n.why()
		if s.green() {
			continue
		}
		problem = cmp.Or(problem, fmt.Sprintf("marsadm why on %s reports %+v", n.name, s))
		for _, r := range s.Reasons {
			if strings.HasPrefix(r.Condition, "disk-failed") {
				n.succeeds(commandTime, []string{"clear-disk-error"})
			}
		}
	}
	return problem
}
