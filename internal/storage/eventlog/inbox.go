package eventlog

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"mars/internal/sys/vfs"
)

const (
	// maxInboxFiles bounds the inbox while marsd does not empty it.
	maxInboxFiles = 10_000
	// maxInboxFile is the size limit of one submission, in bytes.
	maxInboxFile = 16 << 20
	// overflowName is an empty file that stands for the submissions that a full inbox has refused.
	overflowName = "overflow"
	// newPrefix begins the name of a file while it is created.
	newPrefix = ".new-"
	// randomLength is the number of random characters at the end of each name.
	randomLength = 12
)

// errInboxFull is the error of a submission while marsd has not emptied the inbox for long.
var errInboxFull = errors.New("the inbox of the event log is full")

// Submit records events. It does not wait for marsd or for a sync.
func (d Dir) Submit(events ...Event) error {
	if len(events) == 0 {
		return nil
	}
	p, err := d.begin(events)
	if p != nil {
		p.release()
	}
	return err
}

// Pending is an event whose work still runs. If its process is killed, the event stays with the result Interrupted.
type Pending struct {
	dir    Dir
	id     string
	path   string
	file   vfs.File
	size   int64
	unlock func()
}

// Begin records that work has begun. The caller has to call End or Discard, also after an error: the result is nil only
// if no file was created.
func (d Dir) Begin(e Event) (*Pending, error) {
	e.Result = Interrupted
	return d.begin([]Event{e})
}

// End replaces the event by its final form.
func (p *Pending) End(e Event) error {
	defer p.release()
	e.ID = p.id
	return p.write([]Event{p.dir.prepare(e)})
}

// Discard removes the event, because nothing has happened.
func (p *Pending) Discard() error {
	defer p.release()
	return p.dir.remove(p.path)
}

func (p *Pending) release() {
	p.file.Close() // the writes have reported their errors
	p.unlock()
}

// begin creates a locked file in the inbox. It keeps a file that it could not fill, because marsd turns that into a gap.
func (d Dir) begin(events []Event) (*Pending, error) {
	prepared := make([]Event, len(events))
	for i, e := range events {
		if len(e.Data) > MaxData {
			return nil, fmt.Errorf("event with %d bytes of data, at most %d are allowed", len(e.Data), MaxData)
		}
		prepared[i] = d.prepare(e)
	}
	if err := d.checkRoom(); err != nil {
		return nil, err
	}
	return d.createPending(prepared[0].Time, prepared)
}

// createPending creates a locked file with prepared events. Without any it stands for a gap that begins at that time.
func (d Dir) createPending(began time.Time, events []Event) (*Pending, error) {
	name := inboxName(began, strings.ToLower(rand.Text()[:randomLength]))
	temporary := filepath.Join(d.inbox(), newPrefix+name)
	file, err := d.fs.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	p := &Pending{dir: d, path: filepath.Join(d.inbox(), name), file: file}
	p.unlock, err = lockFile(temporary, file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	var writeErr error
	if len(events) > 0 {
		p.id = events[0].ID
		writeErr = p.write(events)
	}
	if err := d.fs.Rename(temporary, p.path); err != nil {
		p.path = temporary
		return p, err
	}
	return p, writeErr
}

func inboxName(began time.Time, random string) string {
	return fmt.Sprintf("%019d-%s", max(0, began.UnixNano()), random)
}

// checkRoom creates the inbox if it is missing, and returns an error if it is full.
func (d Dir) checkRoom() error {
	files, err := d.fs.ReadDir(d.inbox())
	if errors.Is(err, fs.ErrNotExist) {
		return d.create()
	}
	if err != nil || len(files) < maxInboxFiles {
		return err
	}
	marker, err := d.fs.OpenFile(filepath.Join(d.inbox(), overflowName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		err = marker.Close()
	}
	return errors.Join(errInboxFull, err)
}

func (p *Pending) write(events []Event) error {
	lines := []byte{'\n'} // ends a line that an earlier write has torn
	for _, e := range events {
		line, err := json.Marshal(e)
		if err != nil {
			return err
		}
		lines = append(append(lines, line...), '\n')
	}
	n, err := p.file.WriteAt(lines, p.size)
	p.size += int64(n)
	return err
}

// submission is one file of the inbox.
type submission struct {
	path    string
	began   time.Time
	size    int64
	events  []Event
	running bool // its process is still at work
	damaged bool // it lacks an event, or the result of one
}

// submissions reads the inbox, oldest first.
func (d Dir) submissions() ([]submission, error) {
	files, err := d.list(d.inbox())
	if err != nil {
		return nil, err
	}
	var all []submission
	for _, f := range files {
		s, err := d.readSubmission(f)
		if errors.Is(err, fs.ErrNotExist) { // marsd has moved it, or its process has discarded it
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// creationGrace is how long a file can keep its temporary name before its process counts as killed.
const creationGrace = time.Minute

func (d Dir) readSubmission(f fs.DirEntry) (submission, error) {
	s := submission{path: filepath.Join(d.inbox(), f.Name())}
	info, err := d.fs.Lstat(s.path)
	if err != nil {
		return s, err
	}
	name, isNew := strings.CutPrefix(f.Name(), newPrefix)
	s.began, s.size = info.ModTime(), info.Size()
	digits, _, _ := strings.Cut(name, "-")
	if nanoseconds, err := strconv.ParseInt(digits, 10, 64); err == nil {
		s.began = time.Unix(0, nanoseconds)
	}
	if !info.Mode().IsRegular() || (isNew && time.Since(info.ModTime()).Abs() < creationGrace) {
		s.running = true
		return s, nil
	}
	// The lock is tested first: a file that is not locked any more does not change.
	if s.running, err = isLocked(d.fs, s.path); err != nil {
		return s, err
	}
	content, err := vfs.ReadFile(d.fs, s.path, maxInboxFile)
	if err != nil {
		return s, err
	}
	s.parse(content)
	return s, nil
}

// parse reads the lines of a file. A line replaces the previous one if it has the same ID.
func (s *submission) parse(content []byte) {
	for line := range bytes.SplitSeq(content, []byte{'\n'}) {
		if len(line) == 0 {
			continue
		}
		var e Event
		if json.Unmarshal(line, &e) != nil || e.ID == "" {
			s.damaged = true
			continue
		}
		if s.running && e.Result == Interrupted {
			e.Result = Running
		}
		if last := len(s.events) - 1; last >= 0 && s.events[last].ID == e.ID {
			s.events[last] = e
		} else {
			s.events = append(s.events, e)
		}
	}
	s.damaged = s.damaged || len(s.events) == 0
}
