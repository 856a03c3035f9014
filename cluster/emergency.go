package cluster

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
)

// bypassLog begins emergency mode. The gap is durable in the tree before the first write that is not logged.
func (w *worker) bypassLog(ctx context.Context, next logfile.Name) error {
	chain, eng := w.Storage()
	ctx, cancel := context.WithTimeout(ctx, w.n.cfg.DiskPatience)
	defer cancel()
	w.n.space.Bypass(string(w.Res), time.Now().Add(w.n.cfg.EmergencyHold))
	if err := eng.StartBypass(ctx, next, func() error { return w.announceGap(next) }); err != nil {
		return err
	}
	if err := chain.AppendRaw(next, 0, nil); err != nil {
		w.Log.Warn("cannot create the log that follows emergency mode", keyLog, next.String(), keyErr, err)
	}
	return nil
}

// announceGap publishes the final length of the present log, and a gap between it and next.
func (w *worker) announceGap(next logfile.Name) error {
	_, eng := w.Storage()
	node := w.Node
	if st := eng.Status(); st.IngestEnd.Offset > 0 {
		if err := w.publishVersion(st.Current, st.IngestEnd.Offset); err != nil {
			return err
		}
	}
	if err := w.deleteVersionsAfter(logfile.Name{Seq: eng.Status().Current.Seq, Host: node}); err != nil {
		return err
	}
	gap := w.gapBefore(next)
	err := errors.Join(w.Tree.Set(w.versionLink(gap.Seq).To(gap)),
		w.Tree.Set(schema.MaxNr.Of(w.Res).To(int64(next.Seq))))
	return errors.Join(err, w.Sync())
}

// purge deletes logs that are not needed.
func (w *worker) purge(a plan.Purge) error {
	chain, _ := w.Storage()
	var errs []error
	for _, l := range a.Logs {
		if a.Everywhere {
			if err := w.Tree.Delete(schema.Log.Of(w.Res, l.Seq, l.Host).Path); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if err := chain.Remove(l); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	w.Log.Info("removed logfiles that are not needed, because space is low", "count", len(a.Logs)-len(errs), "everywhere", a.Everywhere)
	return errors.Join(errs...)
}

// bypassPatience is how long clients wait for the next log after a failed one, or for the start of emergency mode,
// while the disk completes no writes. With block devices it is at least as long as the kernel waits for the next marsd:
// after an I/O error a file system would stop.
func (n *Node) bypassPatience() time.Duration {
	patience := 2 * n.cfg.DiskPatience
	if n.cfg.BlockDevices != nil {
		_, dead := n.cfg.BlockDevices.Timeouts()
		return max(patience, dead)
	}
	return patience
}
