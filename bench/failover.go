package main

import (
	"context"
	"fmt"
	"time"
)

// failoverTable measures forced failovers from a primary that was just killed, each in a new cluster.
func failoverTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("failover") {
		return nil
	}
	o.syncSize = min(o.syncSize, 64<<20) // a failover copies no disk
	var took []float64
	for range o.rounds {
		seconds, err := timeFailover(ctx, o, bin)
		if err != nil {
			return err
		}
		took = append(took, seconds)
	}
	rep.add(promotionTable("Failover after kill -9 of the primary, nothing left to replay", took))
	return nil
}

func timeFailover(ctx context.Context, o options, bin string) (float64, error) {
	p, err := newPair(ctx, o, bin)
	if err != nil {
		return 0, err
	}
	defer p.stop()
	if err := p.b.view(ctx, "work-rest", "0"); err != nil {
		return 0, err
	}
	p.a.proc.Kill()
	p.a = nil
	return p.b.timePromotion(ctx, "failover", "r0", "--max-loss=60s")
}

// timePromotion runs a command that makes the node primary, and returns the seconds until its first read has ended.
func (n *marsNode) timePromotion(ctx context.Context, command ...string) (float64, error) {
	begin := time.Now()
	if _, err := n.adm(ctx, command...); err != nil {
		return 0, err
	}
	err := n.readOnce(ctx, "r0")
	return time.Since(begin).Seconds(), err
}

// promotionTable shows results of timePromotion.
func promotionTable(title string, took []float64) *table {
	lo, hi := bounds(took)
	return &table{Title: title,
		Head: []string{"command to first read on the other node, s", "smallest", "largest", "times"},
		Rows: [][]string{{fmt.Sprintf("%.2f", median(took)), fmt.Sprintf("%.2f", lo), fmt.Sprintf("%.2f", hi), fmt.Sprint(len(took))}}}
}
