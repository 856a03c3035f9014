package device

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"mars/device/internal/extent"
	"mars/logfile"
)

// maxLayers is the number of layers at which Rotate waits for writeback: each one makes every read slower.
const maxLayers = 64

// StartLogging opens the next log of this node; from then on Submit works. Before it, the current log must have been
// applied to its end, by replay or Recover. After a failure of the log, StartLogging continues in a new one, and logs
// acknowledged records again that are not durable. After StartBypass it ends emergency mode.
func (e *Engine) StartLogging(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "start logging to " + name.String()
	mode := e.getMode()
	switch mode {
	case Idle, LogFailed, Draining, Bypassing:
	default:
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	if err := e.mayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	switch mode {
	case LogFailed:
		return e.restartLog(op, name)
	case Bypassing:
		err := e.resumeLog(op, name)
		if err == nil {
			e.persistBypassWrites()
		}
		return err
	}
	if on, _ := e.replay.state(); on || !e.wb.Repaired() {
		return e.rep.StateErr(op, "replay is on, or the dirty zone is not repaired")
	}
	if e.damaged != nil {
		return e.rep.StateErr(op, "recovery has failed: "+e.damaged.Error())
	}
	if err := e.chain.CutExcess(); err != nil { // later it would cut new records
		return fmt.Errorf("%s: %w", op, err)
	}
	cur := e.idx.End()
	size, err := e.chain.Size(cur.Log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	later, err := e.laterBytes(cur.Log)
	if err != nil {
		return err
	}
	if later {
		return e.rep.StateErr(op, fmt.Sprintf("there are own logs with data after %v; recover first", cur))
	}
	if size > cur.Offset {
		return e.rep.StateErr(op, fmt.Sprintf("%v has %d bytes, applied are %d; recover first", cur.Log, size, cur.Offset))
	}
	if cur.Offset == 0 {
		// Writes of emergency mode may still be in the page cache only, if marsd was killed. Flush the disk first.
		if err := e.disk.Flush(); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	ref, err := e.createLog(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	e.cfg.Lineage.Begin(cur, name)
	e.install(ref)
	if cur.Log != name {
		e.chain.MarkComplete(cur.Log)
	}
	return nil
}

// mayWrite checks that name is a log of this node, behind everything in the index.
func (e *Engine) mayWrite(name logfile.Name) error {
	cur := e.idx.End()
	switch {
	case name.Host != e.cfg.Host:
		return fmt.Errorf("it is not a log of this node (%s); a node only ever writes its own", e.cfg.Host)
	case name == cur.Log && cur.Offset == 0:
		return nil // found empty by Recover, or named by the replay position before it existed
	case name.Seq <= cur.Log.Seq:
		return fmt.Errorf("it does not come after %v; a used log is never continued", cur)
	}
	return nil
}

// createLog creates the log of that name.
func (e *Engine) createLog(name logfile.Name) (*extent.Log, error) {
	ref := &extent.Log{Name: name, Index: e.idx}
	return ref, e.openLog(ref, nil)
}

// openLog creates the file of a log. The log begins with everything that begin appends, durably, or it is empty.
func (e *Engine) openLog(ref *extent.Log, begin func(*logfile.Writer) error) error {
	opt := logfile.WriterOptions{Now: e.cfg.Now, MaxRecord: e.cfg.MaxRecord, OnAppend: e.onAppend(ref), Begin: begin, Fill: e.cfg.LogFill}
	opt.Lineage = func() []byte { return e.cfg.Lineage.Payload(ref.Name) }
	if e.cfg.ZeroesAsWrites {
		opt.Fill = logfile.Fill{} // the original reports zeroes behind the last record as damage
	}
	w, err := e.chain.Create(ref.Name, opt)
	if err == nil {
		ref.Writer.Store(w)
	}
	return err
}

// install makes ref the log that Submit writes to.
func (e *Engine) install(ref *extent.Log) {
	e.logMu.Lock()
	e.idx.ContinueIn(ref)
	e.writer, e.ref, e.noWriterErr = ref.Writer.Load(), ref, nil
	e.failed.Store(nil)
	e.confirm.begin(logfile.Position{Log: ref.Name})
	e.setMode(Logging) // before the first write: its failure changes the mode
	e.logMu.Unlock()
	e.wb.Wake()
}

// Rotate continues in another log. The old one is durable and complete before the first write in the new one is
// acknowledged. If there are too many layers, because writeback is far behind, Rotate waits for RotateTimeout and then
// fails. Meanwhile clients write to the old log.
func (e *Engine) Rotate(name logfile.Name) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	op := "rotate to " + name.String()
	if mode := e.getMode(); mode != Logging {
		return e.rep.StateErr(op, "engine is "+mode.String())
	}
	if cur := e.idx.End(); cur.Log == name {
		return nil
	}
	if err := e.mayWrite(name); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	if err := e.awaitLayers(); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	old, oldRef := e.writer, e.ref
	if _, err := old.Finish(); err != nil { // most of it, while writes go on
		return fmt.Errorf("%s: %w", op, e.failLog(old, err))
	}
	ref, err := e.createLog(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	e.logMu.Lock()
	if _, err := old.Sync(); err != nil {
		e.logMu.Unlock()
		ref.Writer.Load().Close()
		return fmt.Errorf("%s: %w", op, e.failLog(old, err))
	}
	e.cfg.Lineage.Begin(e.idx.End(), name)
	e.idx.ContinueIn(ref)
	e.writer, e.ref = ref.Writer.Load(), ref
	e.logMu.Unlock()
	err = old.Close() // everything in it is durable
	oldRef.Writer.Store(nil)
	e.chain.MarkComplete(old.Name())
	e.wb.Wake()
	e.rep.Notify()
	if err != nil {
		e.log.Warn("close of a rotated log failed; all of it is durable", "log", old.Name().String(), "error", err)
	}
	return nil
}

// awaitLayers waits until there are fewer than maxLayers.
func (e *Engine) awaitLayers() error {
	ctx, cancel := context.WithTimeoutCause(e.ctx, e.cfg.RotateTimeout,
		fmt.Errorf("%d parts of the log wait for writeback to %s", maxLayers, e.disk.Path()))
	defer cancel()
	defer e.wb.Force()()
	return e.rep.Await(ctx, func() (bool, error) {
		return e.idx.Stats().Layers < maxLayers, nil
	})
}

// StopLogging ends the primary role: it refuses further writes, writes everything back and publishes the exact
// position. If ctx ends first, writeback goes on in the background, and another call waits for it again.
func (e *Engine) StopLogging(ctx context.Context) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	switch mode := e.getMode(); mode {
	case Logging, LogFailed, Draining, Bypassing:
		if err := e.stopWriting(); err != nil {
			return err
		}
	case Idle:
	default:
		return e.rep.StateErr("stop logging", "engine is "+mode.String())
	}
	return e.waitWrittenBack(ctx, false)
}

// stopWriting refuses further writes, and closes the log or flushes the writes of emergency mode.
func (e *Engine) stopWriting() error {
	refuse := fmt.Errorf("resource %s: not primary any more: %w", e.cfg.Resource, syscall.ESHUTDOWN)
	if e.getMode() == Bypassing {
		e.logMu.Lock()
		e.noWriterErr = refuse
		e.logMu.Unlock()
		if err := e.stopBypass(); err != nil {
			return err
		}
		e.persistBypassWrites()
	} else {
		e.closeLog(refuse)
		if err := e.finishLog(); err != nil {
			return err
		}
	}
	e.setMode(Idle)
	return nil
}

// closeLog closes the writer. The log is durable, or marked as failed, before writer becomes nil: a FLUSH succeeds
// then.
func (e *Engine) closeLog(refuse error) {
	e.logMu.Lock()
	w := e.writer
	if w != nil && e.failed.Load() == nil {
		if _, err := w.Finish(); err != nil {
			e.failLog(w, err)
		}
	}
	e.writer, e.noWriterErr = nil, refuse
	e.logMu.Unlock()
	if w == nil {
		return
	}
	if err := w.Close(); err != nil {
		e.failLog(w, err)
	}
	e.ref.Writer.Store(nil)
}
