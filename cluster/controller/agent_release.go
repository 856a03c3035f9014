package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
)

// release carries out a request to delete disks. It deletes the request, or adds why it has failed.
func (a *agent) release(ctx context.Context, s *control.Session, order pool.Release) error {
	placement := schema.Placed.Of(s.Res).Read(a.tree)
	if placed, _ := placement.V.On(a.node); placed.ID == order.Key || placement.State == schema.Broken {
		return nil // the command changes the placement last
	}
	link := schema.Release.Of(s.Res, order.Key)
	err := a.deleteDisks(ctx, s, order)
	a.publish(ctx, order.Pool, false)
	switch {
	case err == nil:
		return a.withdraw(link.Path)
	case errors.Is(err, errWaiting) || (errors.Is(err, device.ErrInUse) && s.Age(link.Read(a.tree).Stamp) < retryMax):
		return err // marsd closes the disk soon
	case ctx.Err() != nil || order.Problem == shorten(err.Error()):
		return err
	}
	a.log.Warn("cannot delete a pool disk", logkey.Resource, string(s.Res), logkey.Err, err)
	order.Problem = shorten(err.Error())
	return errors.Join(err, a.put(link.To(order.ReleasedDisks)))
}

func (a *agent) deleteDisks(ctx context.Context, s *control.Session, order pool.Release) error {
	st := a.stores[order.Pool]
	switch {
	case setting.Protection.InForce(a.tree, s.Res, a.node):
		return fmt.Errorf("%s protects its recovery window of %s", a.node, s.Res)
	case st == nil:
		return errNoPool
	}
	if err := s.Apply(rules.PlanLeaveReleased(a.tree.Snapshot(), s.Res, a.node, order.Key)); err != nil {
		return err
	}
	names, err := st.Disks()
	if err != nil {
		return err
	}
	for _, n := range names {
		if n.Res != s.Res || (n.ID != order.Key && n.Key() != order.Key) {
			continue
		}
		if order.Only != "" && n.Token != "" && !slices.Contains(strings.Fields(order.Only), n.Token) {
			a.log.Warn("a pool disk stays, because its volume has not moved", logkey.Resource, string(s.Res), logkey.Path, st.Path(n))
			continue
		}
		switch user := a.userOf(a.tree.Snapshot(), s.Res, st.Path(n)); {
		case user == s.Res && n.ID != order.Key:
			return errWaiting // replay has not reached the removal of the volume
		case user != "":
			return fmt.Errorf("the resource %s has the disk %s", user, st.Path(n))
		}
		if err := st.Remove(ctx, n); err != nil {
			return err
		}
		a.log.Info("pool disk deleted", logkey.Because, "its replica or its volume was removed",
			logkey.Resource, string(s.Res), logkey.Path, st.Path(n))
	}
	return errors.Join(a.deleteLogs(s), s.Apply(rules.PlanForgetSettings(a.tree.Snapshot(), s.Res, a.node)))
}

// deleteLogs deletes the logs that a deleted resource has left on this node, unless its worker still needs them.
func (a *agent) deleteLogs(s *control.Session) error {
	if setting.Protection.InForce(a.tree, s.Res, a.node) || membership.Unreleased(a.tree, s.Res, a.node) {
		return nil
	}
	return s.Apply(rules.PlanDeletedLogs(a.tree.Snapshot(), s.Res, s.Logs().List(string(s.Res))))
}
