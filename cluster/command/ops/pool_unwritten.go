package ops

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// checkUnwritten returns why the session's resource may have data or a user. silent are the nodes that have not
// answered.
func checkUnwritten(s *control.Session, silent []string) error {
	t := s.Tree.Snapshot()
	if doubt := diskstate.UnwrittenDoubt(t, s.Res); doubt != "" {
		return errors.New(doubt)
	}
	if order, incomplete := schema.CloneOf(t, s.Res); incomplete {
		return fmt.Errorf("it is %s", order.Describe())
	}
	for _, host := range silent {
		if _, placed := schema.Placed.Of(s.Res).Get(t).On(host); placed {
			return fmt.Errorf("its member %s does not answer", host)
		}
	}
	for _, host := range symlinktree.Members(t, s.Res) {
		if names, _ := rules.LiveSnapshots(t, s.Res, host); len(names) > 0 {
			return fmt.Errorf("%s has snapshots of it", host)
		}
	}
	if err := rules.CheckDeletePlaced(t, s.Res); err != nil {
		return err
	}
	return rules.CheckDeviceClosed(t, s.Res, false)
}

// deleteUnwritten deletes a resource that has passed checkUnwritten. It closes all disks and checks again, so no write
// can come between the proof and the deletion. After a refusal the members attach again.
func deleteUnwritten(ctx context.Context, s *control.Session) error {
	s = s.Quietly()
	checkUnused := func() error { return rules.CheckDeviceClosed(s.Tree, s.Res, false) }
	if err := closeForDeletion(ctx, s, checkUnused); err != nil {
		return err
	}
	if err := proveUnwritten(ctx, s); err != nil {
		refused := refusal.New("repeat the command", "it seemed empty, but stays as it is: %v", err)
		return refusal.Join([]error{refused, cancelDeletion(s.Undoing())})
	}
	return deleteClosed(ctx, s)
}

// proveUnwritten repeats the check with the latest links, once the disks are closed. They have to be closed before the
// members answer, and to have stayed closed.
func proveUnwritten(ctx context.Context, s *control.Session) error {
	hosts := rules.HostsOf(schema.Placed.Of(s.Res).Get(s.Tree).Replicas)
	if err := checkClosed(s); err != nil {
		return err
	}
	silent, err := s.Ask(ctx, hosts, string(s.Res), control.ExchangeChanges)
	if err != nil {
		return err
	}
	if err := checkClosed(s); err != nil {
		return err
	}
	return checkUnwritten(s, silent)
}

func checkClosed(s *control.Session) error {
	for _, host := range symlinktree.Members(s.Tree, s.Res) {
		open := schema.Attach.Of(s.Res, host).Get(s.Tree) || schema.IsAttached.Of(s.Res, host).Get(s.Tree)
		if open || schema.LogRecovered.Of(s.Res, host).Is(s.Tree, false) {
			return fmt.Errorf("%s has not written back and closed its disk", host)
		}
	}
	return nil
}
