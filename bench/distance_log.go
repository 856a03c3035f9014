package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/sys/wait"
	"mars/internal/testkit/packetpath"
)

// logDisk is the size of the disks of the rows that measure logs.
const logDisk = 128 << 20

// liveLog measures a replica that follows while an application writes at the bandwidth of the WAN.
func (p *distantPair) liveLog(ctx context.Context) (ours, line transfer, err error) {
	err = inOrder(ctx, p.replicate("r0"),
		p.profiled(p.timed(&ours, p.a.writeAtRate("r0", p.amount(), p.shape.Rate), p.b.fetches(p.a))))
	return ours, p.atFullRate(p.amount()), err
}

// catchUp measures a replica that resumes its fetch with a backlog.
func (p *distantPair) catchUp(ctx context.Context) (ours, line transfer, err error) {
	b := p.b
	err = inOrder(ctx, p.prepareBacklog(p.amount()), p.profiled(p.timed(&ours, b.command("resume-fetch", "r0"), b.fetches(p.a))))
	return ours, p.atFullRate(p.amount()), err
}

// twoReplicas measures the first copies and the log of two replicas in the west, and those of one.
func (p *distantPair) twoReplicas(ctx context.Context) (two, one transfer, err error) {
	a := p.a
	b := p.b
	c, err := p.newNode("nodec", packetpath.West)
	if err == nil {
		err = c.daemon(ctx)
	}
	if err != nil {
		return two, one, err
	}
	defer c.stop()
	size := (p.amount()>>20/8 + 1) << 20
	write := a.writeAtRate("r0", size, p.shape.Rate)
	var firstCopy, logToOne, rest transfer
	err = inOrder(ctx, c.command("join-cluster", a.Name, a.Addr, "--ip="+c.Addr),
		a.noisyDisk(size, 1), b.noisyDisk(size, 2), c.noisyDisk(size, 3), p.create,
		p.timed(&firstCopy, p.join), p.timed(&logToOne, write, b.fetches(a)), a.drain, b.reaches(a),
		p.timed(&rest, c.command("join-resource", "r0", c.disk), c.reaches(a), write, a.drain, b.reaches(a), c.reaches(a)))
	return firstCopy.plus(rest), firstCopy.plus(logToOne), err
}

// replicate creates an empty resource on a, with a consistent replica on b.
func (p *distantPair) replicate(resource string) step {
	return func(ctx context.Context) error {
		diskA, errA := p.a.SparseDisk(resource, logDisk)
		diskB, errB := p.b.SparseDisk(resource, logDisk)
		if err := errors.Join(errA, errB); err != nil {
			return err
		}
		return inOrder(ctx, p.a.command("create-resource", resource, diskA), p.a.command("wait-resource", resource, "is-device"),
			p.b.command("wait-cluster"), p.b.command("join-resource", resource, diskB),
			p.b.command("wait-resource", resource, "is-consistent"))
	}
}

// fetches waits until n has all logs of r0 of an idle primary.
func (n *marsNode) fetches(primary *marsNode) step {
	return func(context.Context) error {
		return n.proc.Await(10*time.Minute, n.Name+" has all logs", func() bool { return n.logEnd() == primary.logEnd() })
	}
}

// logEnd returns the name and the length of the newest log.
func (n *marsNode) logEnd() (end string) {
	logs, _ := filepath.Glob(n.logs) // the pattern is valid
	for _, log := range logs {
		if info, err := os.Stat(log); err == nil {
			end = fmt.Sprint(info.Name(), ",", info.Size())
		}
	}
	return end
}

// unlimited is a rate that no writer reaches.
const unlimited = 1 << 60

// writeAtRate writes so many incompressible bytes at a rate in bytes a second, and flushes them.
func (n *marsNode) writeAtRate(device string, bytes, rate int64) step {
	return func(ctx context.Context) error {
		client, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
		if err != nil {
			return err
		}
		defer client.Close()
		var seed [32]byte
		binary.LittleEndian.PutUint64(seed[:], rand.Uint64())
		noise := rand.NewChaCha8(seed)
		block := make([]byte, min(bytes, 256<<10))
		begin := time.Now()
		for done := int64(0); done < bytes; done += int64(len(block)) {
			due := begin.Add(time.Duration(float64(done) / float64(rate) * float64(time.Second)))
			_ = wait.Sleep(ctx, time.Until(due)) // the write reports the end of ctx
			_, _ = noise.Read(block)             // it never fails
			if err := client.Write(ctx, block, done%client.Size()); err != nil {
				return err
			}
		}
		return client.Flush(ctx)
	}
}
