package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/sys/wait"
)

// backupTable measures backup, archive and restore beside restic. Both encrypt the same random image.
func backupTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: "Backup and restore of random data", Head: []string{"what", "marsadm", "restic", "goal"}}
	for _, part := range []struct {
		name       string
		size, data int64 // the rest of the device is a hole
		measure    func(*backupRun)
	}{
		{"backup-changes", 64 << 20, 64 << 20, (*backupRun).changes},
		{"backup-small", o.backupSize, o.backupSize, (*backupRun).wholeImage},
		{"backup-large", 10 * o.backupSize, 10 * o.backupSize, (*backupRun).wholeImage},
		{"backup-target", o.hugeSize, partBytes + 1<<20, (*backupRun).hugeTarget},
		{"backup-year", yearSize, yearSize, (*backupRun).year},
		{"backup-delay", 4 * o.backupSize, 4 * o.backupSize, (*backupRun).delayed},
	} {
		if o.rows.MatchString(part.name) {
			r := &backupRun{ctx: ctx, table: t, size: part.size, data: part.data, repo: "restic", noise: rand.NewChaCha8([32]byte{})}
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
	data  int64
	repo  string // of restic
	noise *rand.ChaCha8
	node  *marsNode
	bin   string
	err   error

	untimed bool // the row only counts, so commands need no sync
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
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(r.noise, r.data), make([]byte, 1<<20))
	truncateErr := f.Truncate(r.size)
	syncErr := f.Sync()
	closeErr := f.Close()
	createErr := r.node.create(r.ctx)
	if err := cmp.Or(err, truncateErr, syncErr, closeErr, createErr); err != nil {
		return err
	}
	defer func() { r.node.stop() }() // a row can restart it
	r.adm(r.node, "archive", "key", ".")
	measure(r)
	return r.err
}

// cost is what a command has needed.
type cost struct {
	seconds float64
	memory  int64 // the peak, in bytes
	output  string
}

// command runs a command in the directory of the primary, and syncs what it has written.
func (r *backupRun) command(cmd *exec.Cmd) cost {
	if r.err != nil {
		return cost{}
	}
	cmd.Dir = r.node.Path(".")
	begin := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.err = fmt.Errorf("%v: %w\n%s", cmd, err, out)
		return cost{}
	}
	if !r.untimed {
		syscall.Sync()
	}
	return cost{time.Since(begin).Seconds(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10, string(out)}
}

func (r *backupRun) adm(n *marsNode, args ...string) cost {
	return r.command(n.Marsadm(r.ctx, args...))
}

func (r *backupRun) restic(args ...string) cost {
	cmd := exec.CommandContext(r.ctx, "restic", append([]string{"--repo=" + r.repo, "--no-cache", "--quiet"}, args...)...)
	cmd.Env = slices.Concat(os.Environ(), bucketKeys, []string{"RESTIC_PASSWORD=bench"})
	return r.command(cmd)
}

func (r *backupRun) row(cells ...string) { r.table.Rows = append(r.table.Rows, cells) }

const writerKey, restoreKey = "--key=writer.key", "--key=restore.key"

// wholeImage measures the first backup, and its restore.
func (r *backupRun) wholeImage() {
	r.restic("init")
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

const bucketAccess = "--credentials=credentials"

var bucketKeys = []string{"AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench"}

// startBucket starts a server on loopback, and writes the file of bucketAccess.
func (r *backupRun) startBucket() (b *bucket, url string, stop func()) {
	b = &bucket{dir: r.node.Path("bucket")}
	s := httptest.NewServer(b)
	text := strings.Join(bucketKeys, "\n") + "\nAWS_ENDPOINT_URL=" + s.URL + "\n"
	err := os.WriteFile(r.node.Path("credentials"), []byte(text), 0o600)
	r.err = cmp.Or(r.err, err)
	return b, s.URL, s.Close
}

// delayed measures the first backup to a bucket and its restore, with and without a delay of each request.
func (r *backupRun) delayed() {
	b, url, stop := r.startBucket()
	defer stop()
	measure := func(delay time.Duration) []cost {
		b.delay.Store(int64(delay))
		target := fmt.Sprintf("s3://%s/%v", bucketName, delay)
		defer r.command(exec.CommandContext(r.ctx, "sh", "-c", "cmp disk restored && rm -r bucket restored"))
		backup := r.adm(r.node, "backup", "r0", target, writerKey, bucketAccess)
		_, backup.memory = rss(r.node.proc.Pid)
		return []cost{backup, r.adm(r.node, "restore", target, "restored", restoreKey, bucketAccess)}
	}
	near, far := measure(0), measure(100*time.Millisecond)
	r.repo = "s3:" + url + "/" + bucketName + "/restic"
	r.restic("init")
	theirs := []cost{r.restic("backup", "disk"), r.restic("restore", "latest", "--target=restored")}
	text := func(c cost) string {
		return fmt.Sprintf("%.0f MiB/s, %d MiB", float64(r.size>>20)/c.seconds, c.memory>>20)
	}
	for i, what := range []string{"backup", "restore"} {
		r.row(fmt.Sprintf("%s of %.3g GiB, 100 ms for each request", what, float64(r.size)/(1<<30)),
			fmt.Sprintf("%s; %.2f of the rate without delay", text(far[i]), near[i].seconds/far[i].seconds), text(theirs[i]), "0.8; faster than restic")
	}
}

const yearSize = 16000 * 4096

// year measures the uploads of 365 backups, each after scattered writes to 0.1 % of the device. It fails above its
// goal.
func (r *backupRun) year() {
	r.untimed = true
	r.adm(r.node, "backup", "r0", "target", writerKey)
	first, _ := r.files("target")
	for range 365 {
		r.scatter(r.size / 1000)
		r.adm(r.node, "backup", "r0", "target", writerKey)
	}
	all, _ := r.files("target")
	r.adm(r.node, "archive", "prune", "target", "1s", writerKey, "--force")
	r.adm(r.node, "restore", "target", "restored", restoreKey)
	r.adm(r.node, "consistent", "r0", "--", "cmp", "disk", "restored")
	factor := float64(all-first) / float64(365*r.size/1000)
	r.row("uploads of 365 backups of 0.1 %", fmt.Sprintf("%.2f times the changes", factor), "-", "2")
	if r.err == nil && factor > 2 {
		r.err = fmt.Errorf("%.2f times the changes were uploaded", factor)
	}
}

// files returns the bytes and the number of the complete files in a directory. Each file is one upload.
func (r *backupRun) files(dir string) (bytes, count int64) {
	err := filepath.WalkDir(r.node.Path(dir), func(path string, e fs.DirEntry, err error) error {
		if info, _ := os.Stat(path); err == nil && info != nil && !e.IsDir() && e.Name()[0] != '.' {
			bytes, count = bytes+info.Size(), count+1
		}
		return err
	})
	r.err = cmp.Or(r.err, err)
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
		flushErr := c.Flush(r.ctx)
		closeErr := c.Close()
		err = cmp.Or(err, flushErr, closeErr)
	}
	r.err = cmp.Or(r.err, err)
}

// changes measures what few writes cost on a secondary, how soon its archive has them, and how soon a recovery point
// opens.
func (r *backupRun) changes() {
	b, err := newMarsNode(r.bin, r.node.Path("replica"), "nodeb", "127.0.0.62", r.node.Secret)
	r.err = cmp.Or(r.err, err)
	if r.err != nil {
		return
	}
	diskErr := makeDisk(b.disk, r.size)
	followErr := b.follow(r.ctx, r.node)
	r.err = cmp.Or(diskErr, followErr)
	if r.err != nil {
		return
	}
	defer b.stop()
	r.restic("init")
	ours := func() { r.adm(b, "backup", "r0", "target", writerKey) }
	stored := func() { r.adm(b, "archive", "wait", "r0") }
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
