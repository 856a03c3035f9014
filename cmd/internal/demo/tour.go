package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// prepareTour gives the nodes their disks, and returns the steps that show the commands of the original MARS.
func (s *scenario) prepareTour() ([]step, error) {
	for _, n := range s.nodes {
		if err := n.makeDisk(s.opt.Size); err != nil {
			return nil, err
		}
	}
	if err := s.fillDisk(); err != nil {
		return nil, err
	}
	s.introduceTour()
	return []step{
		{"Three machines, each with a tree, a disk and the daemon, become a cluster", s.formAndShowCluster},
		{"alpha makes a resource of its disk, and a device appears", s.createResource},
		{"An ext4 filesystem is written onto the device, through NBD", s.writeImage},
		{"beta and gamma become replicas, while an application keeps writing", s.joinResource},
		{"gamma is killed, the application does not notice, gamma comes back", s.killAndRecover},
		{"Live handover: gamma becomes primary, while the application on alpha keeps writing", s.handover},
		{"Automatic failover: the primary gamma is killed, beta is promoted, gamma rejoins", s.failOver},
		{"Everything is read back on beta and compared", s.readBack},
		{"The filesystem is destroyed; gamma finds the write that did it, and beta rolls back", s.destroyAndRewind},
		{"The three disks are compared, byte by byte", s.viewAndCompareDisks},
	}, nil
}

// fillDisk writes data to alpha's disk, so that the initial sync has something to copy.
func (s *scenario) fillDisk() error {
	if _, err := s.app.rnd.Read(s.app.image); err != nil {
		return err
	}
	// Every disk has free space: three quarters of each MiB after the filesystem are left empty here. The initial sync
	// detects that and does not send them.
	const mib = 1 << 20
	for off := imageSize + mib/4; off < len(s.app.image); off += mib {
		clear(s.app.image[off : off+3*mib/4])
	}
	f, err := os.OpenFile(s.alpha().disk(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(s.app.image)
	return errors.Join(err, f.Close())
}

func (s *scenario) introduceTour() {
	u := s.ui
	u.line("%s  three nodes on this machine, one replicated block device", u.paint(bold, "marsd demo"))
	u.line("")
	for _, n := range s.nodes {
		u.line("   %s %s  %s", u.paint(green, n.name+"#"), strings.Repeat(" ", 5-len(n.name)),
			u.paint(dim, fmt.Sprintf("MARS_ROOT=%s MARS_NODE=%s MARS_SECRET=%s", n.root(), n.name, n.secret())))
	}
	u.line("")
	u.say("%s", u.paint(dim, "In what follows the prompt says on which node a command is typed, /mars stands for its MARS_ROOT."))
}

func (s *scenario) formAndShowCluster(ctx context.Context) error {
	if err := s.formCluster(ctx); err != nil {
		return err
	}
	s.ui.say("The state of the cluster is symlinks. Every node has them all; ls -l shows:")
	s.ui.links(s.gamma().links("uuid", "ips/ip-alpha", "ips/ip-beta", "ips/ip-gamma", "actual-gamma/alive"))
	return nil
}

func (s *scenario) createResource(ctx context.Context) error {
	a := s.alpha()
	if err := s.marsadm(ctx, a, "create-resource", resource, a.disk()); err != nil {
		return err
	}
	if err := s.marsadm(ctx, a, "wait-resource", resource, "is-device"); err != nil {
		return err
	}
	s.ui.links(a.links(res("data-alpha"), res("size"), res("primary"), res("replay-alpha"), res("todo-alpha/attach"),
		res("actual-alpha/is-primary")))
	s.ui.say("The device is served at %s", a.socket(resource))
	return nil
}

func (s *scenario) writeImage(ctx context.Context) error {
	a := s.alpha()
	s.ui.say("What nbdcopy --flush ext4.img 'nbd+unix:///%s?socket=%s' would do:", resource, a.socket(resource))
	took, err := s.writeFilesystem(ctx)
	if err != nil {
		return err
	}
	s.ui.check("%s written and flushed in %s: FLUSH means that it is durable in alpha's log", wording.SizeText(imageSize), millis(took))
	log := filepath.Join(a.root(), res("log-000000001-alpha"))
	if st, err := os.Stat(log); err == nil {
		s.ui.links([]link{{"alpha:/mars/" + res("log-000000001-alpha"),
			wording.SizeText(st.Size()) + ", a file: everything that was written, in order"}})
	}
	return nil
}

func (s *scenario) joinResource(ctx context.Context) error {
	if err := s.app.start(ctx, s.export(s.alpha())); err != nil {
		return err
	}
	s.app.resetStats()
	replicas := s.nodes[1:]
	results := make(chan error, len(replicas))
	for _, n := range replicas {
		s.ui.command(n.name, "marsadm join-resource "+resource+" "+n.disk())
	}
	for _, n := range replicas {
		go func() { results <- s.quiet(ctx, n, false, "join-resource", resource, n.disk()) }()
	}
	pending := len(replicas)
	var failed error
	begin := time.Now()
	err := s.until(ctx, "beta and gamma are consistent replicas", func() (bool, string) {
		for more := true; more; {
			select {
			case err := <-results:
				pending--
				failed = errors.Join(failed, err)
			default:
				more = false
			}
		}
		var bars []bar
		consistent := pending == 0
		for _, n := range replicas {
			done := number(n.get(res("syncstatus-" + n.name)))
			bars = append(bars, bar{n.name, done, s.opt.Size, fmt.Sprintf("%s of %s", wording.SizeText(done), wording.SizeText(s.opt.Size))})
			if done < s.opt.Size || s.view(ctx, n, "is-consistent") != 1 {
				consistent = false
			}
		}
		s.ui.progress(bars)
		return consistent || failed != nil, fmt.Sprintf("%v", bars)
	})
	s.ui.progressDone()
	// The commands end with their context or their own deadline: wait for them.
	for ; pending > 0; pending-- {
		failed = errors.Join(failed, <-results)
	}
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	writes, slowest := s.app.resetStats()
	s.ui.check("initial sync in %s. Meanwhile the application made %d writes, and the slowest took %s",
		seconds(time.Since(begin)), writes, millis(slowest))
	s.ui.links(s.beta().links(res("syncstatus-beta"), res("syncpos-beta"), res("replay-beta")))
	return s.marsadm(ctx, s.beta(), "view", "all")
}

// number returns the value of a link as a number.
func number(v string) int64 { return value.LeadingInt(v) }

func (s *scenario) killAndRecover(ctx context.Context) error {
	g := s.gamma()
	s.kill(g)
	if err := s.awaitWrites(ctx, 3*someWrites); err != nil {
		return err
	}
	writes, slowest := s.app.resetStats()
	s.ui.check("%d writes while gamma was down, and the slowest took %s", writes, millis(slowest))
	s.ui.links(s.alpha().links(res("replay-gamma"), res("version-000000001-alpha")))
	if err := s.startDaemon(ctx, g); err != nil {
		return err
	}
	target := s.alpha().get(res("version-000000001-alpha"))
	begin := time.Now()
	err := s.until(ctx, "gamma has caught up", func() (bool, string) {
		if g.get(schema.HostStatusDir.Of(g.name).Path+"/alive") != "1" {
			return false, "not up yet"
		}
		rest, size := s.view(ctx, g, "work-rest"), s.view(ctx, g, "work-size")
		if rest < 0 || size < 0 {
			return false, "no view yet"
		}
		s.ui.progress([]bar{{"gamma", size - rest, size, fmt.Sprintf("%s behind", wording.SizeText(rest))}})
		// The application keeps writing: gamma has to reach the position at which it came back.
		return s.reached(g, target), fmt.Sprintf("%d bytes behind", rest)
	})
	s.ui.progressDone()
	if err != nil {
		return err
	}
	s.ui.check("gamma has caught up in %s, while the application kept writing", seconds(time.Since(begin)))
	s.ui.links(g.links(res("replay-alpha"), res("replay-beta"), res("replay-gamma")))
	return nil
}

// reached reports whether n has replayed the log up to the position of a version link.
func (s *scenario) reached(n *node, version string) bool {
	v, err := value.ParseVersion(version)
	if err != nil {
		return false
	}
	r, err := value.ParseReplay(n.get(res("replay-" + n.name)))
	return err == nil && symlinktree.CompareReplay(r, symlinktree.Replay{Seq: v.Seq, Origin: v.Origin, Min: v.Pos}) >= 0
}

// handover moves the primary role under the application, which keeps its connection to alpha.
func (s *scenario) handover(ctx context.Context) error {
	g := s.gamma()
	s.app.resetStats()
	begin := time.Now()
	if err := s.marsadm(ctx, g, "primary", resource, "--live"); err != nil {
		return err
	}
	s.ui.check("gamma is primary after %s", seconds(time.Since(begin)))
	s.ui.links(g.links(res("primary"), res("actual-alpha/is-primary"), res("actual-gamma/is-primary"), res("replay-gamma")))
	if err := s.awaitWrites(ctx, someWrites); err != nil {
		return err
	}
	writes, slowest := s.app.resetStats()
	s.ui.check("%d writes on alpha during and after the handover, without an error; the slowest took %s", writes, millis(slowest))
	return nil
}

// readBack compares the device of the new primary with what has been written.
func (s *scenario) readBack(ctx context.Context) error {
	b := s.beta()
	got, err := s.readDevice(ctx, b)
	if err != nil {
		return err
	}
	if err := s.compare([]content{{"the device on beta", got}}); err != nil {
		return err
	}
	if err := s.fsck(ctx, got[:imageSize]); err != nil {
		return err
	}
	s.ui.say("The application now continues on beta.")
	if err := s.app.start(ctx, s.export(b)); err != nil {
		return err
	}
	s.app.resetStats()
	if err := errors.Join(s.awaitWrites(ctx, someWrites), s.app.finish()); err != nil {
		return err
	}
	writes, slowest := s.app.resetStats()
	s.ui.check("%d writes on beta, and the slowest took %s; alpha and gamma follow its new log", writes, millis(slowest))
	s.ui.links(b.links(res("replay-beta")))
	return nil
}

func (s *scenario) viewAndCompareDisks(ctx context.Context) error {
	if err := s.awaitReplay(ctx, s.alpha(), s.gamma()); err != nil {
		return err
	}
	for _, n := range s.nodes {
		if err := s.marsadm(ctx, n, "view", "all"); err != nil {
			return err
		}
	}
	disks, err := s.readDisks(ctx)
	if err != nil {
		return err
	}
	return s.compare(disks)
}
