//go:build e2e

package power

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
)

// workload is an application on a filesystem. It records which steps the filesystem has confirmed.
type workload interface {
	// run works in dir until stop is closed.
	run(dir string, stop <-chan struct{}) error
	// steps returns the number of confirmed steps.
	steps() int
	// check verifies a copy of dir: everything that was confirmed before the instant asOf must exist, and nothing may
	// be damaged. It returns the number of existing steps.
	check(dir string, asOf uint64) (int, error)
}

// confirmed counts confirmed steps and records when they were confirmed.
type confirmed struct {
	tick func() uint64

	mu sync.Mutex
	at []uint64 // at[i]: when step i was confirmed
}

func (c *confirmed) add() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = append(c.at, c.tick())
}

func (c *confirmed) steps() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.at)
}

// before returns how many steps were confirmed before the instant.
func (c *confirmed) before(asOf uint64) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for n < len(c.at) && c.at[n] < asOf {
		n++
	}
	return n
}

// hashed writes files whose names are the hash of their content: it creates a temporary file, writes, syncs and renames
// it, and syncs the directory. Every fourth step adds a hard link, every fifth appends to a journal, and every seventh
// creates, truncates or removes another file.
type hashed struct {
	confirmed
	seed     uint64
	omitSync int // for the negative control: omits every n-th fsync of a file; 0: none
}

// content returns the content of the file of a step.
func (w *hashed) content(step int) []byte {
	rnd := rand.New(rand.NewPCG(w.seed, uint64(step)))
	p := make([]byte, 1+rnd.IntN(24<<10))
	for i := range p {
		p[i] = byte(rnd.Uint32())
	}
	return p
}

func hashName(p []byte) string {
	h := sha256.Sum256(p)
	return hex.EncodeToString(h[:12])
}

const (
	journalLine = 32 // length of a line in the journal
	doomed      = "doomed"
)

func (w *hashed) run(dir string, stop <-chan struct{}) error {
	journal, err := os.OpenFile(filepath.Join(dir, "journal"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer journal.Close()
	if err := rig.SyncPath(dir); err != nil {
		return err
	}
	for step := 0; ; step++ {
		select {
		case <-stop:
			return nil
		default:
		}
		if err := w.step(dir, journal, step); err != nil {
			return fmt.Errorf("step %d: %w", step, err)
		}
		w.add()
	}
}

func (w *hashed) step(dir string, journal *os.File, step int) error {
	omit := w.omitSync > 0 && step%w.omitSync == 0
	p := w.content(step)
	tmp, final := filepath.Join(dir, "tmp"), filepath.Join(dir, hashName(p))
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(p)
	if err == nil && !omit {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(tmp, final); err != nil {
		return err
	}
	if step%4 == 3 {
		if err := os.Link(final, final+".link"); err != nil {
			return err
		}
	}
	if step%7 == 6 {
		if err := w.doom(filepath.Join(dir, doomed), step); err != nil {
			return err
		}
	}
	if !omit {
		if err := rig.SyncPath(dir); err != nil {
			return err
		}
	}
	if step%5 == 4 {
		if _, err := fmt.Fprintf(journal, "%0*d\n", journalLine-1, step); err != nil {
			return err
		}
		return journal.Sync()
	}
	return nil
}

// doom creates a file, truncates it, or removes it, in turn.
func (w *hashed) doom(path string, step int) error {
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return os.WriteFile(path, w.content(step), 0o600)
	case st.Size() > 0:
		return os.Truncate(path, 0)
	}
	return os.Remove(path)
}

func (w *hashed) check(dir string, asOf uint64) (int, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	there := map[string]bool{}
	for _, e := range list {
		name := strings.TrimSuffix(e.Name(), ".link")
		if name == "journal" || name == "tmp" || name == doomed {
			continue
		}
		p, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return 0, err
		}
		if hashName(p) != name {
			return 0, fmt.Errorf("the content of %s (%d bytes) does not match the hash in its name", e.Name(), len(p))
		}
		there[e.Name()] = true
	}
	n := w.before(asOf)
	for step := range n {
		name := hashName(w.content(step))
		if !there[name] || (step%4 == 3 && !there[name+".link"]) {
			return 0, fmt.Errorf("%s of step %d is missing, of %d steps that fsync had confirmed", name, step, n)
		}
	}
	// The unconfirmed steps are a prefix, too, because the steps are sequential.
	for ; there[hashName(w.content(n))]; n++ {
	}
	if w.omitSync == 0 && len(there) > n+n/4+1 {
		return 0, fmt.Errorf("%d names exist, but only the first %d steps are complete", len(there), n)
	}
	return n, w.checkJournal(filepath.Join(dir, "journal"), asOf)
}

func (w *hashed) checkJournal(path string, asOf uint64) error {
	n := w.before(asOf) / 5
	p, err := os.ReadFile(path)
	if n == 0 && errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(p) < n*journalLine {
		return fmt.Errorf("%s has %d bytes, fsync had confirmed %d", path, len(p), n*journalLine)
	}
	for i := range len(p) / journalLine {
		line := p[i*journalLine : (i+1)*journalLine]
		if i >= n && len(bytes.Trim(line, "\x00")) == 0 {
			return nil // a file system may write the new size of a file before the data of a block that already exists
		}
		if want := fmt.Sprintf("%0*d\n", journalLine-1, i*5+4); string(line) != want {
			return fmt.Errorf("%s: line %d is %q, want %q", path, i, line, want)
		}
	}
	return nil
}

// sqlite is a database. Each transaction inserts n into a log, moves an amount between two of 100 accounts and sets the
// counter to n.
type sqlite struct {
	confirmed
	mode string // journal mode: WAL or DELETE
}

const sqliteWriter = `
import sqlite3, random, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
assert db.execute("pragma journal_mode=" + sys.argv[2]).fetchone()[0].upper() == sys.argv[2]
db.execute("pragma synchronous=" + sys.argv[3])
db.execute("pragma wal_autocheckpoint=40")
db.execute("begin immediate")
db.execute("create table log(id integer primary key, t text)")
db.execute("create table account(id integer primary key, amount integer)")
db.execute("create table counter(n integer)")
db.execute("insert into counter values(0)")
db.executemany("insert into account values(?,1000)", [(i,) for i in range(100)])
db.execute("commit")
print("ready", flush=True)
n = 0
for line in sys.stdin:
    n += 1
    a, b, m = random.randrange(100), random.randrange(100), random.randrange(50)
    db.execute("begin immediate")
    db.execute("insert into log values(?,?)", (n, "x" * random.randrange(400)))
    db.execute("update account set amount=amount-? where id=?", (m, a))
    db.execute("update account set amount=amount+? where id=?", (m, b))
    db.execute("update counter set n=?", (n,))
    db.execute("commit")
    print(n, flush=True)
`

const sqliteChecker = `
import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
problems = [r[0] for r in db.execute("pragma integrity_check")]
assert problems == ["ok"], problems
n = db.execute("select n from counter").fetchone()[0]
count, low, high = db.execute("select count(*), coalesce(min(id),1), coalesce(max(id),0) from log").fetchone()
assert (count, low, high) == (n, 1, n), "counter %d, but %d rows from %d to %d" % (n, count, low, high)
total = db.execute("select sum(amount) from account").fetchone()[0]
assert total == 100000, "the sum of all accounts is %d" % total
print(n)
`

func (w *sqlite) file(dir string) string { return filepath.Join(dir, "db-"+w.mode) }

func (w *sqlite) run(dir string, stop <-chan struct{}) error {
	if w.mode == "DELETE" {
		// With FULL, SQLite does not sync the directory after removing the journal. A power cut may restore the
		// journal, which would roll the transaction back.
		return w.runSync(dir, "EXTRA", stop)
	}
	return w.runSync(dir, "FULL", stop)
}

func (w *sqlite) runSync(dir, synchronous string, stop <-chan struct{}) error {
	cmd := exec.Command("python3", "-c", sqliteWriter, w.file(dir), w.mode, synchronous)
	var said bytes.Buffer
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := realnode.Spawn(cmd); err != nil {
		return err
	}
	lines := bufio.NewReader(out)
	for {
		if _, err = lines.ReadString('\n'); err != nil {
			break
		}
		w.add() // the first step creates the database
		select {
		case <-stop:
			err = in.Close()
			_, rest := io.Copy(io.Discard, lines)
			return errors.Join(err, rest, cmd.Wait())
		default:
		}
		if _, err = fmt.Fprintln(in); err != nil {
			break
		}
	}
	return fmt.Errorf("sqlite %s: %w: %w\n%s", w.mode, err, cmd.Wait(), said.String())
}

func (w *sqlite) check(dir string, asOf uint64) (int, error) {
	n := w.before(asOf)
	if n == 0 {
		return 0, nil // not even the creation of the tables was confirmed
	}
	out, err := exec.Command("python3", "-c", sqliteChecker, w.file(dir)).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("sqlite %s: %w\n%s", w.mode, err, out)
	}
	var counter int
	if _, err := fmt.Sscan(string(out), &counter); err != nil {
		return 0, fmt.Errorf("sqlite %s: %q: %w", w.mode, out, err)
	}
	switch made := w.steps(); {
	case counter < n-1:
		return 0, fmt.Errorf("sqlite %s: the counter is %d, but transaction %d was committed", w.mode, counter, n-1)
	case counter > made:
		return 0, fmt.Errorf("sqlite %s: the counter is %d, but only %d transactions were started", w.mode, counter, made)
	}
	return counter + 1, nil
}

// crew runs workloads at the same time, each in a directory of its own.
type crew struct {
	t    testing.TB
	list map[string]workload
	stop chan struct{}
	errs chan error
}

func startCrew(t testing.TB, dir string, list map[string]workload) *crew {
	t.Helper()
	c := &crew{t: t, list: list, stop: make(chan struct{}), errs: make(chan error, len(list))}
	for name := range list {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := rig.SyncPath(dir); err != nil {
		t.Fatal(err)
	}
	for name, w := range list {
		go func() { c.errs <- w.run(filepath.Join(dir, name), c.stop) }()
	}
	return c
}

// finish stops the workloads. None may have failed.
func (c *crew) finish() {
	c.t.Helper()
	close(c.stop)
	for range c.list {
		if err := <-c.errs; err != nil {
			c.t.Fatal(err)
		}
	}
}

// least returns the number of steps of the slowest workload.
func (c *crew) least() int {
	n := int(^uint(0) >> 1)
	for _, w := range c.list {
		n = min(n, w.steps())
	}
	return n
}

// check checks all workloads on a copy, and returns the number of existing steps of each.
func (c *crew) check(dir string, asOf uint64) (map[string]int, error) {
	there := map[string]int{}
	for name, w := range c.list {
		n, err := w.check(filepath.Join(dir, name), asOf)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		there[name] = n
	}
	return there, nil
}
