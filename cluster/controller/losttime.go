package controller

import (
	"context"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const lostTimeInterval = 2 * time.Second

// publishLostTimes publishes how many seconds of writes this node lacks from an unreachable primary. Only a node with
// the logs can tell that, and a forced failover on another node needs it. It is periodic, because no link changes when
// a node becomes unreachable.
func publishLostTimes(node Node) *Controller {
	s := node.Session("failover", "")
	published := true // an earlier marsd can have left links
	return periodic("lost-times", lostTimeInterval, func(context.Context) {
		c := s.Status()
		if !published && !slices.ContainsFunc(symlinktree.Hosts(c.Tree), c.Silent) {
			return
		}
		published = false
		for _, r := range symlinktree.Resources(c.Tree) {
			one := *c
			one.Res = string(r)
			one.Tree = s.Tree.Snapshot()
			exists := updateLostTime(s, &one)
			published = published || exists
		}
	})
}

// updateLostTime writes or deletes the link of one resource, and reports whether the link can exist afterwards.
func updateLostTime(s *control.Session, c *status.Context) (exists bool) {
	link := schema.LostTime.Of(c.Resource(), s.Node)
	var facts lostTime
	facts.published, facts.isPublished = link.Lookup(c.Tree)
	facts.measured, facts.isAtRisk = rules.MeasureLoss(c)

	var err error
	switch facts.decide() {
	case writeLink:
		err = s.Tree.Set(link.To(facts.measured))
	case deleteLink:
		err = s.Tree.Delete(link.Path)
	}
	if err != nil {
		s.Detail("write %s: %v", link.Path, err)
	}
	return facts.isPublished || facts.isAtRisk
}

// lostTime compares the data at risk in one resource with what this node has published about it.
type lostTime struct {
	measured, published   schema.MeasuredLoss
	isAtRisk, isPublished bool
}

type linkChange int

const (
	keepLink linkChange = iota
	writeLink
	deleteLink
)

// decide ignores a change of the span alone: that is an estimate, which can differ in each measurement.
func (f lostTime) decide() linkChange {
	sameWrites := f.measured.From == f.published.From && f.measured.Until == f.published.Until
	switch {
	case f.isAtRisk && !sameWrites:
		return writeLink
	case !f.isAtRisk && f.isPublished:
		return deleteLink
	}
	return keepLink
}
