package desiredops

import (
	"context"
	"slices"
	"sync"

	"mars/cluster/internal/command/ops/archiveops"
	"mars/cluster/internal/finding"
	"mars/cluster/internal/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// While apply or restore --all works, a link tells how to repeat it. status reports a link that is not renewed any more.
// The link is no change of the cluster, so it bypasses the journal.

// recordApply is record for apply.
func (w worker) recordApply(ctx context.Context, hasWork bool) (end func(error)) {
	var args []string
	if w.InputFile != "" {
		args = []string{archiveops.LastingPath(w.InputFile)}
	}
	return w.record(ctx, schema.UnfinishedApply, args, hasWork)
}

// recordRestore is record for restore --all. One for a single resource does not replace the record of one for all.
func (w worker) recordRestore(ctx context.Context, src archiveops.Source, hasWork bool) (end func(error)) {
	earlier, exists := schema.UnfinishedRestore.Lookup(w.Tree)
	if exists && src.Resource != "" && !slices.Contains(earlier.Args, "--resource") {
		return func(error) {}
	}
	args := append([]string{src.LastingName(w.Session)}, finding.RestoreOptions(src.Order(w.Session, "", ""))...)
	if src.Rehearsal {
		args = append(args, "--rehearsal")
	}
	if w.startServices {
		args = append(args, "--start-services")
	}
	return w.record(ctx, schema.UnfinishedRestore, args, hasWork)
}

// record keeps the link fresh until the call of end, which takes the result of the command. A command without work only
// completes an earlier one.
func (w worker) record(ctx context.Context, link *schema.Link[schema.UnfinishedCommand], args []string, hasWork bool) (end func(error)) {
	if w.DryRun || (!hasWork && !link.Exists(w.Tree)) {
		return func(error) {}
	}
	own := schema.UnfinishedCommand{Host: w.Node, Args: args}
	if _, text := link.To(schema.UnfinishedCommand{Host: w.Node, Args: args, Failed: true}); len(text) > symlinktree.MaxNewValue {
		own.Args = nil
	}
	store := func(path, text string) {
		if err := w.Tree.Touch(path, text); err != nil {
			w.Detail("record the command: %v", err) // its changes fail, too
		}
	}
	store(link.To(own))
	running, stop := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for wait.Sleep(running, schema.UnfinishedLife/3) == nil {
			store(link.To(own))
		}
	})
	return func(err error) {
		stop()
		renewer.Wait()
		switch {
		case err == nil:
			store(link.Path, symlinktree.Deleted)
		case ctx.Err() == nil && refusal.CodeOf(err) != refusal.Timeout:
			own.Failed = true
			store(link.To(own))
		}
	}
}
