package demo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/wording"
	"mars/internal/sys/wait"
)

// clusterFile is the desired state that the demo applies. Its argument is the size of the device.
const clusterFile = `voters: 3
resources:
  r0:
    size: %s
    copies: 3
    sync-mode: sync 1                   # a failover loses no flushed write
    auto-failover: {to: [alpha, beta]}  # these two stand by for each other
    retention: 24h                      # point-in-time recovery
`

// prepareStory gives the nodes their settings, and returns the steps that show what MARS is for.
func (s *scenario) prepareStory() ([]step, error) {
	if err := s.makePools(); err != nil {
		return nil, err
	}
	if err := s.startNotifications(); err != nil {
		return nil, err
	}
	s.ui.line("%s  three nodes on this machine replicate a block device, and survive three disasters", s.ui.paint(bold, "marsd demo"))
	return []step{
		{"Describe the cluster in one file, and apply it", s.applyFile},
		{"Kill the primary while an application writes", s.killPrimary},
		{"Start alpha again, and read the event log", s.rejoin},
		{"Look inside: the state of the cluster is a tree of symlinks, and each node has a copy", s.showTree},
		{"Flip a bit on the disk of the primary", s.healFlippedBit},
		{"Destroy the data, and recover to a point in time", s.recoverInTime},
		{"Compare the three disks, byte by byte", s.compareDisks},
	}, nil
}

// applyFile starts the nodes, and creates the resource with alpha as its primary.
func (s *scenario) applyFile(ctx context.Context) error {
	a := s.alpha()
	if err := s.ui.silently(func() error { return s.formCluster(ctx) }); err != nil {
		return err
	}
	if err := s.awaitPools(ctx); err != nil {
		return err
	}
	s.ui.say("The nodes alpha, beta and gamma are running. Their status page is http://%s/", s.beta().page())
	text := fmt.Appendf(nil, clusterFile, input.FormatSize(s.opt.Size))
	file := filepath.Join(s.dir, "cluster.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	s.ui.command(a.name, "cat cluster.yaml")
	s.ui.output(text, 20)
	s.ui.command(a.name, "marsadm apply cluster.yaml --wait")
	if err := s.quiet(ctx, a, true, "apply", file, "--wait"); err != nil {
		return err
	}
	if err := s.linkDisks(); err != nil {
		return err
	}
	return s.showHealthyStatus(ctx, a)
}

// showHealthyStatus shows the status as soon as it has no problems.
func (s *scenario) showHealthyStatus(ctx context.Context, n *node) error {
	status, err := s.awaitOutput(ctx, n, "the cluster is healthy", isHealthy, "status")
	if err != nil {
		return err
	}
	s.ui.command(n.name, "marsadm status")
	s.ui.output(status, 40)
	return nil
}

// isHealthy reports whether the first line of the status says so.
func isHealthy(status []byte) bool {
	summary, _, _ := bytes.Cut(status, []byte("\n"))
	return bytes.Contains(summary, []byte("no problems"))
}

// killPrimary kills alpha together with its application, and checks the data after the automatic failover.
func (s *scenario) killPrimary(ctx context.Context) error {
	a, b := s.alpha(), s.beta()
	s.ui.say("An application on alpha writes an ext4 image, and then writes and flushes like a database.")
	if _, err := s.writeFilesystem(ctx); err != nil {
		return err
	}
	if err := s.app.start(ctx, s.export(a)); err != nil {
		return err
	}
	if err := s.awaitWrites(ctx, someWrites); err != nil {
		return err
	}
	if err := s.awaitStandby(ctx, a, b); err != nil {
		return err
	}
	s.kill(a)
	killed := time.Now()
	s.app.abandon()
	s.ui.say("Nobody types a command. When alpha has been unreachable for about 5 s, the voters promote beta.")
	if err := s.awaitDevice(ctx, b); err != nil {
		return err
	}
	s.ui.check("beta is the new primary, and serves the device %s after the kill", seconds(time.Since(killed)))
	got, err := s.readDevice(ctx, b)
	if err != nil {
		return err
	}
	if err := s.app.checkAfterCrash(content{"the device on beta", got}); err != nil {
		return err
	}
	s.ui.check("beta has all %d writes that the application had flushed on alpha", s.app.flushed)
	if err := s.fsck(ctx, got[:imageSize]); err != nil {
		return err
	}
	return s.showNotification(ctx)
}

// rejoin starts the old primary, and shows the event log.
func (s *scenario) rejoin(ctx context.Context) error {
	a, b, g := s.alpha(), s.beta(), s.gamma()
	if err := s.ui.silently(func() error { return s.startDaemon(ctx, a) }); err != nil {
		return err
	}
	if err := s.awaitStandby(ctx, b, a); err != nil {
		return err
	}
	s.ui.check("alpha has rejoined by itself, and is now the standby of beta")
	events, err := s.awaitOutput(ctx, g, "the event log has the failover", hasFailover, "events", resource)
	if err != nil {
		return err
	}
	s.ui.command(g.name, "marsadm events "+resource)
	s.ui.output(events, 40)
	return nil
}

// hasFailover reports whether a text tells of the failover of the demo.
func hasFailover(text []byte) bool {
	return bytes.Contains(bytes.ToLower(text), []byte("automatic failover from alpha to beta"))
}

// showTree shows a few links, after it has seen that all nodes agree on them.
func (s *scenario) showTree(ctx context.Context) error {
	paths := []string{res("primary"), res("size"), res("actual-alpha/is-primary")}
	if err := s.awaitLinks(ctx, paths); err != nil {
		return err
	}
	s.ui.links(s.gamma().links(paths...))
	return nil
}

// recoverInTime overwrites the start of the file system, and rolls back to a time before that.
func (s *scenario) recoverInTime(ctx context.Context) error {
	b := s.beta()
	// The point in time is a whole second in which nothing is written.
	intact := time.Now().Truncate(time.Second).Add(time.Second)
	if err := wait.Sleep(ctx, time.Until(intact.Add(time.Second))); err != nil {
		return err
	}
	const blocks = 256
	s.ui.say("At %s a faulty program on beta overwrites the first %s of the device.",
		time.Now().Format(time.TimeOnly), wording.SizeText(blocks*blockSize))
	if err := s.overwrite(ctx, b, blocks, 0); err != nil {
		return err
	}
	if err := s.awaitDamage(ctx); err != nil {
		return err
	}
	s.ui.check("the file system is gone from all three disks, because replication copies mistakes, too")
	if err := s.quiet(ctx, b, false, "wait-umount", resource); err != nil {
		return err
	}
	if err := s.marsadm(ctx, b, "rewind", resource, "--to", intact.Format(time.TimeOnly)); err != nil {
		return err
	}
	if err := s.awaitDevice(ctx, b); err != nil {
		return err
	}
	got, err := s.readDevice(ctx, b)
	if err != nil {
		return err
	}
	if err := (content{"the device after the rollback", got}).equals(s.app.image); err != nil {
		return err
	}
	s.ui.check("the device is exactly as it was at %s", intact.Format(time.TimeOnly))
	return nil
}

// compareDisks checks that each disk has what was written. A cluster that is kept is healthy afterwards.
func (s *scenario) compareDisks(ctx context.Context) error {
	if err := s.awaitReplay(ctx, s.alpha(), s.gamma()); err != nil {
		return err
	}
	var disks []content
	err := s.ui.silently(func() (err error) {
		disks, err = s.readDisks(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.compare(disks); err != nil || !s.opt.Keep {
		return err
	}
	_, err = s.awaitOutput(ctx, s.beta(), "the cluster is healthy", isHealthy, "status")
	return err
}
