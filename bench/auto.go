package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
)

// autoTables measures automatic failover with two replicas and a witness.
func autoTables(ctx context.Context, o options, bin string, rep *report) (err error) {
	for _, row := range []struct {
		name    string
		measure func(context.Context, options, string) (*table, error)
	}{
		{"auto-takeover-1", autoFailoverTable(1, "6.5")}, {"auto-takeover-many", autoFailoverTable(o.autoResources, "15")},
		{"auto-pause", pauseTable}, {"auto-requests", guardTable}, {"auto-idle", autoIdleTable},
	} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		own := o
		if own.dir, err = tempIn(o, "auto"); err != nil {
			return err
		}
		t, err := row.measure(ctx, own, bin)
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		rep.add(t)
		if err := os.RemoveAll(own.dir); err != nil {
			return err
		}
	}
	return nil
}

// trio is two members of all resources, and a node without disks.
type trio struct {
	primary, standby, witness *marsNode
	resources                 int
}

// startTrio starts a cluster in synchronous mode below o.dir. After an error, the end of ctx kills its nodes.
func startTrio(ctx context.Context, o options, bin string, resources int, automatic bool) (*trio, error) {
	dir, err := os.MkdirTemp(o.dir, "")
	if err != nil {
		return nil, err
	}
	members, err := startPlanted(ctx, o, bin, dir, resources)
	if err != nil {
		return nil, err
	}
	c := &trio{primary: members[0], standby: members[1], resources: resources}
	steps := []step{c.addWitness, c.primary.command("set-sync-mode", "all", "sync")}
	if automatic {
		steps = append(steps, c.setVoters, c.switchOn)
	}
	return c, inOrder(ctx, steps...)
}

func (c *trio) nodes() []*marsNode { return []*marsNode{c.primary, c.standby, c.witness} }

func (c *trio) kill() {
	for _, n := range c.nodes() {
		n.proc.Kill()
	}
}

func (c *trio) addWitness(ctx context.Context) (err error) {
	a := c.primary
	if c.witness, err = newMarsNode(a.Bin, a.Path("nodec"), "nodec", "127.0.0.68", a.Secret); err != nil {
		return err
	}
	return inOrder(ctx, c.witness.daemon, c.witness.command("join-cluster", a.Name, a.Addr, "--ip="+c.witness.Addr), a.command("wait-cluster"))
}

// setVoters repeats the command, which is refused while a starting node is too busy to answer.
func (c *trio) setVoters(ctx context.Context) (last error) {
	err := c.primary.proc.Await(time.Minute, "has voters", func() bool {
		_, last = c.primary.adm(ctx, "set-voters", c.primary.Name, c.standby.Name, c.witness.Name)
		return last == nil
	})
	return errors.Join(err, last)
}

// switchOn resets the count of failovers, and returns when each resource has a standby.
func (c *trio) switchOn(ctx context.Context) error {
	return inOrder(ctx, c.primary.command("set-auto-failover", "all", "on", "--max-loss=10s", "--min-copies=1"), c.awaitStandbys)
}

func (c *trio) switchOff(ctx context.Context) error {
	if err := c.primary.command("set-auto-failover", "all", "off")(ctx); err != nil {
		return err
	}
	return c.awaitRecords("is off", func(r schema.RoleRecord) bool { return !r.Active() })
}

func (c *trio) awaitStandbys(context.Context) error {
	return c.awaitRecords("has a standby", func(r schema.RoleRecord) bool { return r.HeldBy(c.primary.Name) && len(r.Standbys) > 0 })
}

// awaitRecords waits for the role records of all resources on both members.
func (c *trio) awaitRecords(what string, reached func(schema.RoleRecord) bool) error {
	for i := range 2 * c.resources {
		n := c.nodes()[i%2]
		path := schema.Role.Of(idleResource(i/2), n.Name).Path
		if err := n.proc.Await(3*time.Minute, path+" "+what, func() bool {
			var r schema.RoleRecord
			return json.Unmarshal([]byte(n.Link(path)), &r) == nil && reached(r)
		}); err != nil {
			return err
		}
	}
	return nil
}

// flushAll writes and flushes a block on each device of the primary, as soon as that exists.
func (c *trio) flushAll(ctx context.Context) error {
	var steps []step
	for i := range c.resources {
		n, res := c.primary, string(idleResource(i))
		steps = append(steps, func(ctx context.Context) error {
			var client *nbdclient.Client
			if err := n.proc.Await(3*time.Minute, n.Name+" serves "+res, func() bool {
				client, _ = nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(res), Export: res})
				return client != nil
			}); err != nil {
				return err
			}
			return errors.Join(client.Write(ctx, slices.Repeat([]byte{1}, 4096), 0), client.Flush(ctx), client.Close())
		})
	}
	return together(ctx, steps...)
}

// awaitClientsGone waits until the primary has noted that this process has closed each device. A marsd that is killed
// before that remembers the process, and rightly refuses it after a later failover.
func (c *trio) awaitClientsGone(context.Context) error {
	records := filepath.Join(filepath.Dir(c.primary.Socket("r0")), ".*.clients")
	return c.primary.proc.Await(time.Minute, "has no clients", func() bool {
		files, err := filepath.Glob(records)
		return err == nil && len(files) == 0
	})
}

// autoFailoverTable kills the primary in each round, and lets it rejoin for the next one.
func autoFailoverTable(resources int, goal string) func(context.Context, options, string) (*table, error) {
	return func(ctx context.Context, o options, bin string) (*table, error) {
		c, err := startTrio(ctx, o, bin, resources, true)
		if err != nil {
			return nil, err
		}
		defer c.kill()
		var took []float64
		for prepare := []step{c.flushAll, c.awaitStandbys}; len(took) < o.rounds; {
			if err := inOrder(ctx, prepare...); err != nil {
				return nil, err
			}
			if err := c.awaitClientsGone(ctx); err != nil {
				return nil, err
			}
			begin := time.Now()
			c.primary.proc.Kill()
			c.primary, c.standby = c.standby, c.primary
			if err := c.flushAll(ctx); err != nil {
				return nil, err
			}
			took = append(took, time.Since(begin).Seconds())
			prepare = []step{c.standby.daemon, c.awaitStandbys, c.switchOn, c.flushAll, c.awaitStandbys}
		}
		return &table{Title: "Automatic failover: from kill -9 of the primary until each resource has answered a FLUSH",
			Head: []string{"resources", "median s", "worst s", "goal"}, Rows: [][]string{secondsRow(fmt.Sprint(resources), took, goal)}}, nil
	}
}

// pauseTable kills the other nodes under a client of the primary.
func pauseTable(ctx context.Context, o options, bin string) (*table, error) {
	const watched = 6 * time.Second // longer than a lease
	c, err := startTrio(ctx, o, bin, 1, true)
	if err != nil {
		return nil, err
	}
	defer c.kill()
	commits, longest := load{block: 4096, depth: 1, flush: 1, pause: 5 * time.Millisecond}, map[*marsNode][]float64{}
	for _, victim := range slices.Repeat([]*marsNode{c.witness, c.standby}, o.rounds) {
		pause, err := longestDuring(ctx, o, &c.primary.server, commits, func(context.Context) error {
			victim.proc.Kill()
			time.Sleep(watched)
			return nil
		})
		if err == nil {
			err = inOrder(ctx, victim.daemon, c.primary.command("wait-cluster"), c.awaitStandbys)
		}
		if err != nil {
			return nil, err
		}
		longest[victim] = append(longest[victim], pause.Seconds())
	}
	return &table{Title: "Automatic failover: the longest write with FLUSH in synchronous mode", Head: []string{"kill -9 of", "median s", "worst s", "goal"},
		Rows: [][]string{secondsRow("the witness", longest[c.witness], "no pause"), secondsRow("the standby", longest[c.standby], "3")}}, nil
}

// guardTable switches automatic failover on and off between the loads of a local client.
func guardTable(ctx context.Context, o options, bin string) (_ *table, err error) {
	c := &trio{resources: 1}
	o.size = remoteSize
	if c.primary, c.standby, err = startPairNodes(ctx, o, bin, o.dir); err != nil {
		return nil, err
	}
	a := c.primary
	if err := inOrder(ctx, c.addWitness, c.setVoters); err != nil {
		return nil, err
	}
	defer c.kill()
	ways, commits := [2]access{{server: &a.server}, {server: &a.server}}, [2][]float64{}
	for _, mode := range []string{"async", "sync"} {
		if _, err := a.adm(ctx, "set-sync-mode", "r0", mode); err != nil {
			return nil, err
		}
		for turn := range 2 * o.rounds {
			way := turn % 2
			measure := func(ctx context.Context) error {
				if mode == "async" {
					return ways[way].measure(ctx, o)
				}
				r, err := load{name: "commits", block: 4096, depth: 1, conns: 1, flush: 1}.measure(ctx, &a.server, o)
				commits[way] = append(commits[way], r.iops)
				return err
			}
			if err := inOrder(ctx, []step{c.switchOn, c.switchOff}[way], measure, a.settle, a.deleteLogs); err != nil {
				return nil, err
			}
		}
	}
	return &table{Title: "Automatic failover: random requests of 4 KiB on the primary", Head: []string{"IOPS", "on", "off", "ratio", "goal"},
		Rows: [][]string{
			comparedRow("reads at depth 32", ways[0].reads, ways[1].reads, "0.98"),
			comparedRow("writes at depth 32, asynchronous mode", ways[0].writes, ways[1].writes, "0.98"),
			comparedRow("writes with FLUSH at depth 1, synchronous mode", commits[0], commits[1], "0.98"),
		}}, nil
}
