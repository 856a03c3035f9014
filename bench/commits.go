package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// commitsRelease is the version that the rows of synchronous commits compare with.
const commitsRelease = "e04bd93"

// backgroundWrites is the rate of plain writes beside the commits, per second.
const backgroundWrites = 1000

// commitLoad is a client that flushes each of its writes.
var commitLoad = load{name: "commits", block: 4 << 10, depth: 1, conns: 1, flush: 1}

// rateSource measures one rate, and leaves no work for the next measurement.
type rateSource func(context.Context) (float64, error)

// commitsTable measures commits in synchronous mode, on loopback.
func commitsTable(ctx context.Context, o options, bin string, rep *report) error {
	plain, database := o.rows.MatchString("commits-plain"), o.rows.MatchString("commits-pgbench")
	if !plain && !database {
		return nil
	}
	base, err := otherPrograms(o, "commits", o.commitsBase)
	if err != nil || base == "" {
		return err
	}
	o.size = databaseSize
	ours, err := startSynchronous(ctx, o, bin)
	if err != nil {
		return err
	}
	defer ours.stop()
	if err := ours.command("set-sync-durable", "r0", "off")(ctx); err != nil { // as the other programs confirm
		return err
	}
	theirs, err := startSynchronous(ctx, o, base)
	if err != nil {
		return err
	}
	defer theirs.stop()

	t := &table{Title: "Synchronous mode on loopback", Head: []string{"per second", "measured", "compared with", "ratio", "goal"}}
	if plain {
		if t.Rows, err = plainCommitRows(ctx, o, ours, theirs); err != nil {
			return err
		}
	}
	if database {
		rates, err := transactionRates(ctx, o, ours, theirs)
		if err != nil {
			return err
		}
		t.Rows = append(t.Rows, comparedRow("transactions of pgbench; "+o.commitsBase, rates[0], rates[1], "1.15"))
	}
	rep.add(t)
	return nil
}

// startSynchronous returns a primary whose FLUSH waits for its replica.
func startSynchronous(ctx context.Context, o options, bin string) (_ *marsNode, err error) {
	if o.dir, err = os.MkdirTemp(o.dir, "commits-"); err != nil {
		return nil, err
	}
	a, _, err := startPairNodes(ctx, o, bin, o.dir)
	if err != nil {
		return nil, err
	}
	if err := inOrder(ctx, a.command("set-sync-mode", "r0", "sync"), a.command("wait-cluster")); err != nil {
		a.stop()
		return nil, err
	}
	return a, nil
}

func plainCommitRows(ctx context.Context, o options, ours, theirs *marsNode) ([][]string, error) {
	rates, err := inTurns(ctx, o.rounds, ours.commits(o), theirs.commits(o), ours.commitsBesideWrites(o), ours.durableCommits(o))
	if err != nil {
		return nil, err
	}
	return [][]string{
		comparedRow("commits at depth 1; "+o.commitsBase, rates[0], rates[1], "1.2"),
		comparedRow(fmt.Sprintf("commits beside %d plain writes a second; without them", backgroundWrites), rates[2], rates[0], "0.8"),
		comparedRow("commits with sync-durable; without it", rates[3], rates[0], "0.5"),
	}, nil
}

// inTurns returns the rates of each source for each round. Each round begins with another source.
func inTurns(ctx context.Context, rounds int, sources ...rateSource) ([][]float64, error) {
	rates := make([][]float64, len(sources))
	for turn := range rounds * len(sources) {
		i := (turn + turn/len(sources)) % len(sources)
		rate, err := sources[i](ctx)
		if err != nil {
			return nil, err
		}
		rates[i] = append(rates[i], rate)
	}
	return rates, nil
}

func (n *marsNode) commits(o options) rateSource {
	return func(ctx context.Context) (float64, error) {
		r, err := commitLoad.foreign(ctx, &n.server, o)
		return r.iops, errors.Join(err, n.settle(ctx))
	}
}

func (n *marsNode) commitsBesideWrites(o options) rateSource {
	plain := load{block: 4 << 10, depth: 1, conns: 1}
	longer := o
	longer.runtime += 200 * time.Millisecond
	background := overNBD(append(plain.fioArgs(longer), fmt.Sprint("--rate_iops=", backgroundWrites)), &n.server)
	return func(ctx context.Context) (float64, error) {
		var commits result
		err := together(ctx,
			func(ctx context.Context) error {
				_, err := fio(ctx, background)
				return err
			},
			func(ctx context.Context) (err error) {
				commits, err = commitLoad.foreign(ctx, &n.server, o)
				return err
			})
		return commits.iops, errors.Join(err, n.settle(ctx))
	}
}

func (n *marsNode) durableCommits(o options) rateSource {
	set := func(ctx context.Context, value string) error {
		return inOrder(ctx, n.command("set-sync-durable", "r0", value), n.command("wait-cluster"))
	}
	return func(ctx context.Context) (float64, error) {
		if err := set(ctx, "on"); err != nil {
			return 0, err
		}
		rate, err := n.commits(o)(ctx)
		return rate, errors.Join(err, set(ctx, "off"))
	}
}

// transactionRates runs pgbench on the devices of the primaries in turns.
func transactionRates(ctx context.Context, o options, primaries ...*marsNode) ([][]float64, error) {
	var sources []rateSource
	for _, n := range primaries {
		db, err := startDatabase(ctx, &n.server)
		if err != nil {
			return nil, err
		}
		defer db.stop()
		sources = append(sources, db.transactions(o))
	}
	return inTurns(ctx, o.rounds, sources...)
}
