package ops

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/job"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file is about the sectors that a repair has overwritten and kept.

// tellKept prints the commands that choose another copy than a repair has chosen.
func tellKept(s *control.Session, order schema.VerifyOrder, copies []schema.VerifiedCopy) {
	for _, keeper := range copies {
		undo := schema.RepairUndoable.Of(s.Res, keeper.Host).Get(s.Tree)
		if undo.Order != order.Token {
			undo = schema.RepairUndo{}
		}
		if undo.Partial != "" {
			s.Warn("%s has not kept all that the repair has overwritten: %s", keeper.Host, status.Printable(undo.Partial))
		}
		if len(undo.Members) > 0 {
			s.Inform("%s keeps the sectors that were overwritten", keeper.Host)
		}
		for _, c := range copies {
			if slices.Contains(undo.Members, c.Host) {
				s.Inform("to choose those of %s, on %s: marsadm verify %s --from %[1]s --kept %[4]v", c.Host, keeper.Host, s.Res, order.Token)
			}
		}
	}
}

// RestoreKept writes the sectors of a member that the repair with a token has kept.
func RestoreKept(ctx context.Context, s *control.Session, token, from string) error {
	if _, err := strconv.ParseUint(token, 10, 63); err != nil || symlinktree.ValidName(from) != nil {
		return refusal.Usage("--kept needs the number that the repair has printed, and --from HOST")
	}
	if s.Host != s.Node || !schema.Primary.Of(s.Res).Is(s.Tree, s.Node) {
		return refusal.New(fmt.Sprintf("run it on %s, while that is primary", keeperOf(s, token)), "only the primary can write kept sectors")
	}
	daemonErr := s.NeedDaemon(ctx)
	admitErr := admit(ctx, s, exclusion.Repair)
	if err := cmp.Or(daemonErr, admitErr); err != nil {
		return err
	}
	s.NoteChange()
	if err := rules.CheckUnused(s.Tree, s.Res, s.Host, false); err != nil {
		s.Warn("its users can have the former content in their caches: %v", err)
	}
	if err := s.Announce(fmt.Sprintf("write the kept sectors of %s to %s", from, s.Res)); err != nil || s.DryRun {
		return err
	}
	amounts, err := control.RunJob(ctx, s, "the sectors are written", job.RestoreKept, job.RestoreKeptArgs{Repair: token, Member: from}, nil)
	if err == nil {
		s.Done("%s", amounts)
	}
	return err
}

// keeperOf names the node that keeps the sectors of a repair. The links know only the last repair of each node.
func keeperOf(s *control.Session, token string) string {
	for _, m := range symlinktree.Members(s.Tree.Snapshot(), s.Res) {
		undo := schema.RepairUndoable.Of(s.Res, m).Get(s.Tree)
		if undo.Order.String() == token || schema.RepairKept.Of(s.Res, m).Is(s.Tree, token) {
			return m
		}
	}
	return "the node that the repair has named"
}

// deleteKept deletes the sectors that repairs have kept more than --keep-backup-hours ago.
func deleteKept(s *control.Session) error {
	dir := schema.MemberLocalDir.Of(s.Res, s.Node).Path
	entries, _ := s.Env.FS.ReadDir(filepath.Join(s.Tree.Root(), dir)) // only members have it
	var batch []change.Op
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); schema.Find(path).Row == schema.RepairFile.Row {
			if info, err := e.Info(); err == nil && !info.ModTime().After(s.TimeBefore(s.KeepBackups)) {
				batch = append(batch, change.RemoveFile(path))
				if link := schema.RepairKept.Of(s.Res, s.Node); link.Is(s.Tree, schema.Find(path).Key) {
					batch = append(batch, change.Delete(link.Path))
				}
				if link := schema.RepairUndoable.Of(s.Res, s.Node); link.Get(s.Tree).Order.String() == schema.Find(path).Key {
					batch = append(batch, change.Delete(link.Path))
				}
			}
		}
	}
	return s.Apply(batch)
}
