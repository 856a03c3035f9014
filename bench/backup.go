package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/sys/wait"
)

// backupTable measures backup, archive and restore beside restic. Both encrypt the same random image into a directory.
func backupTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Backup and restore of random data, encrypted, in a directory", Head: []string{"what", "marsadm", "restic", "goal"}}
	for _, part := range []struct {
		name    string
		size    int64
		measure func(*backupRun)
	}{
		{"backup-changes", 64 << 20, (*backupRun).changes},
		{"backup-small", o.backupSize, (*backupRun).wholeImage},
		{"backup-large", 10 * o.backupSize, (*backupRun).wholeImage},
	} {
		if o.rows.MatchString(part.name) {
			r := &backupRun{ctx: ctx, table: t, size: part.size, noise: rand.NewChaCha8([32]byte{})}
			if err := r.run(o, bin, part.measure); err != nil {
				return fmt.Errorf("%s: %w", part.name, err)
			}
		}
	}
	if t.Rows != nil {
		rep.add(t)
	}
	return nil
}

// backupRun is a primary with an image. After the first error its methods do nothing.
type backupRun struct {
	ctx   context.Context
	table *table
	size  int64
	noise *rand.ChaCha8
	node  *marsNode
	bin   string
	err   error
}

func (r *backupRun) run(o options, bin string, measure func(*backupRun)) (err error) {
	dir, err := tempIn(o, "backup")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	r.bin = bin
	if r.node, err = newMarsNode(bin, dir, "nodea", "127.0.0.61", filepath.Join(dir, "secret")); err != nil {
		return err
	}
	f, err := os.Create(r.node.disk)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(r.noise, r.size), make([]byte, 1<<20))
	if err := cmp.Or(err, f.Sync(), f.Close(), r.node.create(r.ctx)); err != nil {
		return err
	}
	defer r.node.stop()
	r.adm(r.node, "archive", "key", ".")
	r.restic("init")
	measure(r)
	return r.err
}

// cost is what a command has needed.
type cost struct {
	seconds float64
	memory  int64 // the peak, in bytes
}

// command runs a command in the directory of the primary, and syncs what it has written.
func (r *backupRun) command(cmd *exec.Cmd) cost {
	if r.err != nil {
		return cost{}
	}
	cmd.Dir = r.node.Path(".")
	begin := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		r.err = fmt.Errorf("%v: %w\n%s", cmd, err, out)
		return cost{}
	}
	syscall.Sync()
	return cost{time.Since(begin).Seconds(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10}
}

func (r *backupRun) adm(n *marsNode, args ...string) cost {
	return r.command(n.Marsadm(r.ctx, args...))
}

func (r *backupRun) restic(args ...string) cost {
	cmd := exec.CommandContext(r.ctx, "restic", append([]string{"--repo=restic", "--no-cache", "--quiet"}, args...)...)
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=bench")
	return r.command(cmd)
}

func (r *backupRun) row(cells ...string) { r.table.Rows = append(r.table.Rows, cells) }

const writerKey, restoreKey = "--key=writer.key", "--key=restore.key"

// wholeImage measures the first backup, and its restore.
func (r *backupRun) wholeImage() {
	backup := r.adm(r.node, "backup", "r0", "target", writerKey)
	_, backup.memory = rss(r.node.proc.Pid)
	restore := r.adm(r.node, "restore", "target", "restored", restoreKey)
	r.command(exec.CommandContext(r.ctx, "sh", "-c", "cmp disk restored && rm -r target restored"))
	text := func(c cost) string {
		return fmt.Sprintf("%.1f s, %.0f MiB/s, %d MiB", c.seconds, float64(r.size>>20)/c.seconds, c.memory>>20)
	}
	what, goal := fmt.Sprintf(" of %.3g GiB: time, speed, memory", float64(r.size)/(1<<30)), "150 MiB/s, 256 MiB"
	r.row("backup"+what, text(backup), text(r.restic("backup", "disk")), goal)
	r.row("restore"+what, text(restore), text(r.restic("restore", "latest", "--target=restored")), goal)
}

// files returns the bytes and the number of the complete files in a directory. Each file is one upload.
func (r *backupRun) files(dir string) (bytes, count int64) {
	r.err = cmp.Or(r.err, filepath.WalkDir(r.node.Path(dir), func(path string, e fs.DirEntry, err error) error {
		if info, _ := os.Stat(path); err == nil && info != nil && !e.IsDir() && e.Name()[0] != '.' {
			bytes, count = bytes+info.Size(), count+1
		}
		return err
	}))
	return bytes, count
}

// growth returns what some work adds to a directory.
func (r *backupRun) growth(dir string, work func()) string {
	oldBytes, oldCount := r.files(dir)
	work()
	bytes, count := r.files(dir)
	return fmt.Sprintf("%.2f MiB in %d uploads", float64(bytes-oldBytes)/(1<<20), count-oldCount)
}

// scatter writes new random data to random blocks of 4 KiB.
func (r *backupRun) scatter(bytes int64) {
	c, err := nbdclient.Dial(r.ctx, nbdclient.Options{Network: "unix", Address: r.node.socket, Export: "r0"})
	if err == nil {
		for block := make([]byte, 4096); bytes > 0 && err == nil; bytes -= 4096 {
			_, _ = r.noise.Read(block) // it cannot fail
			_, err = c.WriteAt(block, rand.New(r.noise).Int64N(r.size/4096)*4096)
		}
		err = cmp.Or(err, c.Flush(r.ctx), c.Close())
	}
	r.err = cmp.Or(r.err, err)
}

// changes measures what few writes cost on a secondary, how soon its archive has them, and how soon a moment opens.
func (r *backupRun) changes() {
	b, err := newMarsNode(r.bin, r.node.Path("replica"), "nodeb", "127.0.0.62", r.node.Secret)
	if r.err = cmp.Or(r.err, err); r.err == nil {
		r.err = cmp.Or(makeDisk(b.disk, r.size), b.follow(r.ctx, r.node))
	}
	if r.err != nil {
		return
	}
	defer b.stop()
	ours, stored := func() { r.adm(b, "backup", "r0", "target", writerKey) }, func() { r.adm(b, "archive", "wait", "r0") }
	theirs := func() {
		r.adm(r.node, "consistent", "r0", "--", "true")
		r.restic("backup", "--force", "disk")
	}
	r.adm(b, "set-archive", "r0", "archive", "7d", writerKey)
	ours()
	theirs()
	stored()
	r.row("archive of scattered writes to 1 % of 64 MiB", r.growth("archive", func() { r.scatter(r.size / 100); stored() }), "-", "1 MiB")
	r.row("backup after those writes", r.growth("target", ours), r.growth("restic", theirs), "1 MiB")
	r.row("archive while idle for 25 s", r.growth("archive", func() { wait.Sleep(r.ctx, 25*time.Second) }), "-", "no upload")

	stored() // the next upload is a whole interval away
	_, before := r.files("archive")
	r.scatter(4096)
	begin := time.Now()
	for count := before; count == before && r.err == nil && time.Since(begin) < time.Minute; _, count = r.files("archive") {
		r.err = wait.Sleep(r.ctx, 50*time.Millisecond)
	}
	r.row("from a write just after an upload until it is stored", fmt.Sprintf("%.1f s", time.Since(begin).Seconds()), "-", "15 s")

	r.scatter(r.size)
	stored()
	opened := r.adm(b, "archive", "open", "archive", restoreKey, "--", "sh", "-c", `qemu-io -rf raw -c 'read 0 4k' "$MARS_URI"`)
	r.row("`archive open` and a first read, after 64 MiB of log", fmt.Sprintf("%.2f s", opened.seconds), "-", "3 s")
}
