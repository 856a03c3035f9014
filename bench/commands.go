package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"mars/transport"
)

// commandResources is the number of resources in the large tree for the commands table.
const commandResources = 300

// commandTable measures the processor time of marsadm in a tree with one resource and in one with many. Other load on
// the machine affects processor time the least.
func commandTable(ctx context.Context, o options, bin string, rep *report) error {
	if !o.rows.MatchString("commands") {
		return nil
	}
	commands := []string{"view-replay-rest r0", "view r0", "why r0", "view all", "create-resource NEW DISK"}
	t := &table{Title: "Processor time of a command, ms",
		Head: []string{"command", "1 resource", fmt.Sprint(commandResources, " resources")}}
	for _, c := range commands {
		t.Rows = append(t.Rows, []string{"marsadm " + c})
	}
	for _, resources := range []int{1, commandResources} {
		n, remove, err := plantedNode(o, bin, resources)
		if err != nil {
			return err
		}
		defer remove()
		for i, c := range commands {
			var ms []float64
			for round := range max(o.rounds, 5) {
				disk := fmt.Sprintf("%s-new%d", n.disk, round)
				if err := os.WriteFile(disk, make([]byte, 1<<20), 0o600); err != nil {
					return err
				}
				took, err := n.commandTime(ctx,
					strings.Fields(strings.NewReplacer("NEW", fmt.Sprint("new", round), "DISK", disk).Replace(c)))
				if err != nil {
					return err
				}
				ms = append(ms, took)
			}
			lo, hi := bounds(ms)
			t.Rows[i] = append(t.Rows[i], fmt.Sprintf("%.1f (%.1f..%.1f)", median(ms), lo, hi))
		}
	}
	rep.add(t)
	return nil
}

// plantedNode returns a node with resources, without marsd.
func plantedNode(o options, bin string, resources int) (n *marsNode, remove func(), err error) {
	dir, err := tempIn(o, fmt.Sprint("commands-", resources))
	if err != nil {
		return nil, nil, err
	}
	remove = func() { os.RemoveAll(dir) }
	secret := filepath.Join(dir, "secret")
	if err = transport.WriteSecret(secret, transport.NewSecret()); err == nil {
		n, err = newMarsNode(bin, filepath.Join(dir, "nodea"), "nodea", "127.0.0.68", secret)
	}
	if err == nil {
		err = plant(n, []*marsNode{n}, resources)
	}
	if err != nil {
		remove()
		return nil, nil, err
	}
	return n, remove, nil
}

// commandTime returns the processor time of a command in ms.
func (n *marsNode) commandTime(ctx context.Context, args []string) (float64, error) {
	cmd := n.Marsadm(ctx, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("marsadm %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return processorMS(cmd), nil
}

// processorMS returns the processor time of a command that has ended.
func processorMS(cmd *exec.Cmd) float64 {
	return float64((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Microseconds()) / 1000
}
