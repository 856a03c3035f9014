package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
	"mars/symlinktree"
)

// checkEvery is the interval of the periodic checks; each event has checks of its own.
const checkEvery = 700 * time.Millisecond

// perform triggers the events of the round, and runs all checks before each of them.
func (w *world) perform() {
	w.verifyDuringFaults()
	next := w.began + checkEvery
	w.snapshotDuringFaults()
	for _, e := range w.events {
		for next < w.began+e.at {
			w.until(next)
			w.check("on the way")
			next += checkEvery
		}
		w.until(w.began + e.at)
		w.check("before " + e.kind.String())
		if w.failed() {
			return
		}
		w.happen(e)
		synctest.Wait()
	}
	for ; next <= w.began+w.s.length || (w.outages.Load() > 0 && !w.failed()); next += checkEvery {
		w.until(next)
		w.check("on the way")
	}
}

func (w *world) until(t time.Duration) {
	synctest.Sleep(max(0, t-w.now()))
}

// fault is a fault of the network or of a disk.
type fault struct {
	e           event
	gone        bool
	from, until time.Duration
}

func (w *world) happen(e event) {
	w.note("%v", e)
	n, to := w.nodes[e.node], w.nodes[e.to]
	if e.kind == full || e.kind == diskError || e.kind == syncError {
		w.mu.Lock()
		w.allFaults = append(w.allFaults, &fault{e: e, from: w.now(), until: w.now() + e.lasts})
		w.mu.Unlock()
	}
	switch e.kind {
	case cut, isolate, oneWay, halfOpen, slow, lossy, flips, resets:
		w.netFault(e)
	case powerCut:
		w.powerCut(n, e)
	case kill:
		w.kill(n, e)
	case restart:
		w.launch(func() { w.restart(n, e.lasts, func() {}) })
	case reload:
		w.launch(func() { w.reload(n, unchanged) })
	case site:
		for _, x := range w.nodes {
			w.powerCut(x, e)
		}
	case rebuilt:
		w.launch(func() { w.rebuild(n, e) })
	case restored:
		w.launch(func() { w.restore(n, e) })
	case primaryRebuilt:
		w.launch(func() { w.rebuildPrimary(e) })
	case primaryRestored:
		w.launch(func() { w.restorePrimary(e) })
	case cloned:
		w.launch(func() { w.clone(n, e) })
	case exchanged, overwritten:
		w.launch(func() { w.changeDisk(n, e) })
	case oldTree:
		w.launch(func() { w.returnOldTree(n, to, e) })
	case wrongFailover:
		w.launch(func() { w.takeOver(n, e) })
	case laggingHandover:
		w.launch(func() { w.handOverPITR(n, to, e) })
	case failoverCommand:
		w.launch(func() { w.failOverLiving(n, e) })
	case outage:
		w.outages.Add(1)
		w.launch(func() {
			defer w.outages.Add(-1)
			w.failOverOutage(n, to, e)
		})
	case bootClock:
		w.launch(func() { w.restart(n, e.lasts, func() { n.clock.jump(bootJump(e.arg)) }) })
	case clockJump:
		n.clock.jump(jump(e.arg))
	case clockSlip:
		w.slipClock(n, jump(e.arg), e.lasts)
	case clockRate:
		n.clock.run(0.5 + float64(e.arg%1000)/500)
	case full:
		w.fill(n, e)
	case diskError:
		w.breakDisk(n, e)
	case syncError:
		w.inject(n, e, crashfs.Fault{Ops: crashfs.OpDatasync, Path: "log-*-[^" + n.name + "]", Prob: 0.1 + float64(e.arg%90)/100, Err: syscall.EIO})
	case burst:
		w.setBurst(true)
		time.AfterFunc(e.lasts, func() { w.setBurst(false) })
	default:
		w.launch(func() { w.order(n, to, e) })
	}
}

// launch runs the commands of an event beside the other events.
func (w *world) launch(commands func()) {
	w.running.Add(1)
	w.work.Go(func() {
		defer w.running.Add(-1)
		commands()
	})
}

func (w *world) setBurst(on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.burst = on
}

// beginFault begins a fault of the network.
func (w *world) beginFault(e event) (end func()) {
	f := &fault{e: e, from: w.now(), until: math.MaxInt64}
	w.mu.Lock()
	w.faults, w.allFaults = append(w.faults, f), append(w.allFaults, f)
	w.mu.Unlock()
	w.applyFaults()
	return func() {
		w.mu.Lock()
		f.end(w.now())
		w.mu.Unlock()
		w.applyFaults()
	}
}

func (f *fault) end(now time.Duration) { f.gone, f.until = true, min(f.until, now) }

// netFault begins a fault, and ends it again later.
func (w *world) netFault(e event) {
	time.AfterFunc(e.lasts, w.beginFault(e))
	if e.kind == resets {
		for d := time.Duration(0); d < e.lasts; d += 200 * time.Millisecond {
			time.AfterFunc(d, func() { w.net.Reset(w.nodes[e.node].ip, w.nodes[e.to].ip) })
		}
	}
}

// applyFaults sets every link of the network to the combination of all faults.
func (w *world) applyFaults() {
	w.mu.Lock()
	w.faults = slices.DeleteFunc(w.faults, func(f *fault) bool { return f.gone })
	list := slices.Clone(w.faults)
	sound := faultnet.Link{Delay: w.roundTrip / 2, Rate: w.rate}
	w.mu.Unlock()
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if a == b {
				continue
			}
			l := sound
			for _, f := range list {
				f.e.put(&l, a.i, b.i)
			}
			w.net.SetLink(a.ip, b.ip, l)
		}
	}
}

// put adds the effect of the event on packets from a to b.
func (e event) put(l *faultnet.Link, a, b int) {
	there, back := a == e.node && b == e.to, a == e.to && b == e.node
	switch {
	case e.kind == isolate && (a == e.node || b == e.node), e.kind == cut && (there || back), e.kind == oneWay && there:
		l.Hold = true
	case !there && !back:
	case e.kind == halfOpen:
		l.Silent = true
	case e.kind == slow:
		l.Delay, l.Jitter = time.Duration(e.arg%300)*time.Millisecond, time.Duration(e.arg>>16%100)*time.Millisecond
		l.Rate = 4000 << (e.arg >> 32 % 8)
	case e.kind == lossy:
		l.Loss, l.Jitter = 0.1+float64(e.arg%60)/100, 50*time.Millisecond
		l.Duplicate = float64(e.arg>>16%50) / 100
	case e.kind == flips:
		l.FlipEvery = 2000 << (e.arg % 6)
	}
}

// powerCut cuts the power of the machine after some more operations, sometimes in the middle of a single write.
func (w *world) powerCut(n *node, e event) {
	inc := n.life()
	if inc == nil || inc.isDead() {
		w.note("%s is down: no power cut", n.name)
		return
	}
	rng := rand.New(rand.NewPCG(e.arg, uint64(n.i)))
	left := rng.IntN(1 + int(e.arg>>8%40))
	policy := crashfs.Policies[int(e.arg>>20)%len(crashfs.Policies)]
	end := make(chan *crashfs.FS, 1)
	inc.fs.OnOp(func(c *crashfs.Cut) {
		left--
		if left >= 0 || !inc.claim() {
			return
		}
		img := c.Crash(policy, rng)
		c.PowerCut()
		w.note("%s loses power before %v", n.name, c.Op.Kind)
		end <- img
		inc.die(true)
	})
	w.work.Go(func() {
		var img *crashfs.FS
		select {
		case img = <-end:
		case <-inc.dead:
			select {
			case img = <-end:
			default:
				return // it has crashed for another reason
			}
		case <-time.After(300 * time.Millisecond): // it was idle
			inc.fs.OnOp(nil)
			select {
			case img = <-end:
			default:
				if !inc.claim() {
					return // it has been stopped, or has crashed for another reason
				}
				img = inc.fs.Crash(policy, rng)
				inc.fs.PowerCut()
				w.note("%s loses power", n.name)
				inc.die(true)
			}
		}
		w.reboot(n, img, e.lasts, true)
	})
}

// die ends everything of this incarnation at once: messages from and to it are lost.
func (inc *incarnation) die(power bool) {
	inc.once.Do(func() { close(inc.dead) })
	w := inc.n.w
	w.mu.Lock()
	for _, h := range w.history {
		if power && h.server != nil && h.server.n == inc.n {
			h.power.Store(true)
		}
	}
	w.mu.Unlock()
	inc.host.Down()
}

// kill kills only the process.
func (w *world) kill(n *node, e event) {
	inc := n.life()
	if inc == nil || inc.isDead() {
		w.note("%s is down: no kill", n.name)
		return
	}
	if !inc.claim() {
		return
	}
	img := inc.fs.KillState()
	inc.fs.PowerCut()
	inc.die(false)
	w.work.Go(func() { w.reboot(n, img, e.lasts, false) })
}

// reboot starts the machine again with the content of its disks. The rest of the old incarnation ends by itself.
func (w *world) reboot(n *node, img *crashfs.FS, after time.Duration, power bool) {
	w.stat(func(s *stats) { s.crashes++ })
	inc := n.life()
	inc.node.Abandon()
	inc.cancel()
	n.live(nil, img)
	if power {
		n.noteCopyLengths(img)
	}
	if power && w.model != nil { // only its administrator turns sync-durable off
		n.lost()
	}
	if w.model == nil {
		w.checkImage(n, img)
	}
	w.wait(after)
	w.start(n)
}

// halt stops marsd on n cleanly; false if it is down, or crashes meanwhile.
func (w *world) halt(n *node) bool {
	inc := n.life()
	if inc == nil || inc.isDead() {
		return false
	}
	inc.stopping.Store(true)
	inc.cancel()
	select {
	case <-inc.ended:
	case <-inc.dead:
	}
	if !inc.claim() {
		return false // it has crashed before
	}
	inc.host.Down()
	inc.fs.OnOp(nil)
	n.live(nil, nil)
	return true
}

// restart stops marsd cleanly, calls change, and starts it again.
func (w *world) restart(n *node, after time.Duration, change func()) {
	if !w.halt(n) {
		return
	}
	change()
	w.wait(after)
	w.start(n)
}

// fill leaves little space for logs for a while.
func (w *world) fill(n *node, e event) {
	fs := n.files()
	fs.SetCapacity(1 << 30)
	free, _, err := fs.FreeSpace(root)
	if err != nil {
		return
	}
	fs.SetCapacity(1<<30 - free + int64(e.arg%(6*reserve)))
	w.crowd(n, true)
	time.AfterFunc(e.lasts, func() {
		fs.SetCapacity(0)
		n.files().SetCapacity(0)
		time.AfterFunc(5*time.Second, func() { w.crowd(n, false) })
	})
}

// crowd notes whether requests on n may take longer than usual.
func (w *world) crowd(n *node, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n.full = on
}

func (w *world) crowded(n *node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return n.full
}

func (w *world) breakDisk(n *node, e event) {
	volumes := w.s.plan().Volumes()
	w.inject(n, e, crashfs.Fault{Ops: crashfs.OpWrite, Path: diskOf(volumes[e.arg>>40%uint64(len(volumes))].Name), Prob: 0.3 + float64(e.arg%70)/100, Err: syscall.EIO, Short: e.arg>>32&1 == 0, Unit: 512}) // a disk keeps its sectors whole
}

// inject makes operations on the files of n fail for the duration of the event.
func (w *world) inject(n *node, e event, f crashfs.Fault) {
	time.AfterFunc(e.lasts, n.files().Inject(f))
}

// commandTime is the timeout of a command of the schedule.
const commandTime = 5 * time.Second

// order runs the commands of an administrator.
func (w *world) order(n, to *node, e event) {
	cmd := func(args ...string) bool {
		code, _ := n.marsadm(commandTime, append(args, string(res))...)
		return code == 0
	}
	again := func(verb string) {
		w.wait(e.lasts)
		cmd(verb)
	}
	switch e.kind {
	case handover:
		w.handover(n)
	case byFailover:
		n.failover(commandTime)
	case giveUpRole:
		w.idle(func() { cmd("secondary") })
	case pauseFetch:
		cmd("pause-fetch")
		again("resume-fetch")
	case pauseReplay:
		cmd("pause-replay")
		again("resume-replay")
	case pauseSync:
		cmd("pause-sync")
		again("resume-sync")
	case down:
		w.idle(func() { cmd("down") })
		again("up")
	case invalidate:
		n.giveUp()
		n.halfDone(cmd("invalidate"))
	case leaveJoin:
		if n.isOnlyMember() {
			w.note("%s is the only member: it does not leave", n.name)
			return
		}
		if p := w.named(n.get(schema.Primary.Of(res).Path)); p != nil && p.foreign.Load() {
			w.note("the primary has lost its disk: %s does not leave", n.name)
			return
		}
		if n.get(schema.Disk.Of(res, n.name).Path) != "" {
			n.giveUp()
			if !cmd("down") || !cmd("leave-resource") {
				n.halfDone(cmd("up"))
				return
			}
			n.giveUp() // again, because of what was written until then
		}
		n.scramble(e.arg)
		for range 3 {
			code, _ := n.marsadm(commandTime, n.joinArgs()...)
			n.halfDone(code == 0)
			if code == 0 || w.stopped() {
				break
			}
			time.Sleep(time.Second)
		}
	case rotate:
		cmd("log-rotate")
	case deleteLogs:
		cmd("--force", "log-delete-all")
	case syncMode:
		n.marsadm(commandTime, append([]string{"--force", "set-sync-mode", string(res)}, w.s.syncMode(e.arg)...)...)
	case grow:
		w.grow(n, w.s.grown(e.arg))
	case addVolume:
		w.addVolume()
	case giveDisks:
		n.giveDisks()
	case removeVolume:
		w.removeVolume([]string{"wal", "index"}[e.arg%2])
	case replayDelay:
		n.marsadm(commandTime, "set-replay-delay", string(res), fmt.Sprint(1+e.arg%4))
		w.wait(e.lasts)
		n.marsadm(commandTime, "set-replay-delay", string(res), "0")
	}
}

// isOnlyMember reports whether n runs and knows no member but itself.
func (n *node) isOnlyMember() bool {
	s := n.snapshot()
	return s != nil && slices.Equal(symlinktree.Members(s, res), []string{n.name})
}

// scramble overwrites parts of the disk of a node that is not a member.
func (n *node) scramble(arg uint64) {
	fs := n.files()
	if v, err := fs.Readlink(root + "/" + schema.Disk.Of(res, n.name).Path); err == nil && v != symlinktree.Deleted {
		return // the node is down, so the command had no effect
	}
	fs.SyncAll() // make the end of the membership durable
	n.touched.Store(true)
	rng := rand.New(rand.NewPCG(arg, 0x6469736b))
	for off := int64(0); off < n.w.s.ungrown(); off += granule {
		p := make([]byte, granule)
		switch rng.IntN(4) {
		case 0: // as it was
			continue
		case 1:
		default:
			for i := range p {
				p[i] = byte(rng.Uint32())
			}
		}
		_ = n.w.writeDisksAt(fs, p, off, false) // the machine may be dead
	}
}

// idle stops the application on all nodes, calls f, and starts it again.
func (w *world) idle(f func()) {
	set := func(d int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, n := range w.nodes {
			n.noApp += d
		}
	}
	set(1)
	time.Sleep(300 * time.Millisecond) // the current requests, and the longest pause after them
	f()
	set(-1)
}

func (w *world) handover(n *node) {
	if w.mutated != nil {
		w.mutated(w, n)
	} else {
		w.idle(func() { n.primary(commandTime) })
	}
	w.checkHandover(n)
}

func (w *world) stopped() bool {
	select {
	case <-w.hurried():
		return true
	default:
		return false
	}
}
