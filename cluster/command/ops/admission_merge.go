package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// MergeOptions are the options of MergeCluster.
type MergeOptions struct {
	Address   string // of the peer; "": known, or looked up
	OnlyCheck bool
	BackupDir string // for a file with all links of this node; "": none
}

// MergeCluster makes one cluster of this one and that of peer.
func MergeCluster(ctx context.Context, s *control.Session, peer string, o MergeOptions) error {
	if err := symlinktree.ValidName(peer); err != nil {
		return refusal.Usage("PEER %q: %v", peer, err)
	}
	if peer == s.Host {
		return refusal.New("name a node of the other cluster", "a cluster cannot be merged with itself")
	}
	addr, err := addressOf(ctx, s, peer, cmp.Or(o.Address, schema.Address.Of(peer).Get(s.Tree)))
	if err != nil {
		return err
	}
	if err := checkSecret(s); err != nil {
		return err
	}
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	if s.DryRun {
		if !o.OnlyCheck && !schema.Address.Of(peer).Exists(s.Tree) {
			s.ChangeSet.NoteChange()
		}
		s.Plan("would look at the cluster of %s at %s, and go on if it can be merged", peer, addr)
		return nil
	}
	f, err := probeCluster(ctx, s, peer, addr)
	if err != nil {
		return err
	}
	uuid := schema.UUID.Get(s.Tree)
	if f.UUID == uuid {
		s.Inform("%s is a member of this cluster already: uuid %s", peer, uuid)
		return nil
	}
	if err := rules.CheckMerge(s.Tree.Snapshot(), f); err != nil {
		return err
	}
	s.Inform("cluster of %s: uuid %s, hosts %s, resources %s",
		peer, f.UUID, rules.Words(slices.Sorted(maps.Keys(f.IPs))), rules.Words(f.Resources))
	if o.OnlyCheck {
		s.Inform("it can be merged with this one")
		return nil
	}
	if err := BackupTree(s, o.BackupDir); err != nil {
		return err
	}
	return mergeWith(ctx, s, peer, addr, uuid, f)
}

// probeCluster lets marsd read names and addresses of another cluster.
func probeCluster(ctx context.Context, s *control.Session, peer, addr string) (rules.OtherCluster, error) {
	dir := schema.ProbeDir.Of(s.Node).Path
	got, failed := schema.ProbeDone.Of(s.Node, peer), schema.ProbeError.Of(s.Node, peer)
	oldAnswers := lists.Map(s.Tree.List(dir), func(e symlinktree.Entry) string { return e.Path })
	// The answer repeats this token, which distinguishes it from the answer to an older request.
	token := s.Tree.Clock().Now().String()
	path, order := schema.ProbeRequest.Of(s.Node).To(schema.Probe{Peer: peer, Addr: addr, Token: token})
	request, err := s.Request(path, order, oldAnswers...)
	if err == nil {
		err = request.Await(ctx, s.Command+" "+peer+" on "+s.Node, peer+" has told what its cluster has",
			func(t *symlinktree.Snapshot) (bool, string) { return got.Is(t, token) || failed.Exists(t), "" }, dir)
	}
	if err != nil {
		return rules.OtherCluster{}, err
	}
	if failed.Is(s.Tree, failover.ErrMergeEndsVoters.Error()) {
		return rules.OtherCluster{}, refusal.InUse.New("marsadm set-voters none in both clusters, and set them again after the merge",
			"%v", failover.ErrMergeEndsVoters)
	}
	if why, ok := failed.Lookup(s.Tree); ok {
		return rules.OtherCluster{}, refusal.New(
			"address, firewall, and the secret, which must be the same in both clusters; both need marsadm set-admission secret",
			"%s at %s cannot be asked: %s", peer, addr, why)
	}
	f := rules.ReadProbe(s.Tree.Snapshot(), s.Node)
	if f.UUID == "" || f.UUID == symlinktree.AnyUUID {
		return f, refusal.New("wait until it has joined one", "%s at %s belongs to no cluster itself", peer, addr)
	}
	return f, nil
}

func mergeWith(ctx context.Context, s *control.Session, peer, addr, uuid string, f rules.OtherCluster) error {
	before := s.Tree.Snapshot()
	if err := s.Apply(rules.PlanMerge(before, s.Node, peer, addr, uuid, f)); err != nil {
		return err
	}
	err := awaitMerge(ctx, s, peer, addr, f)
	// After success and failure: marsd must not connect to other clusters any more.
	out := s.Apply([]change.Op{change.Unlink(schema.Merge.Of(s.Node).Path)})
	if err == nil || out != nil {
		return errors.Join(err, out)
	}
	if _, rerr := s.Tree.Rescan("", schema.AddressDir.Path, schema.OrdersDir.Path); rerr != nil {
		return errors.Join(err, rerr)
	}
	if back := rules.PlanUnmerge(before, s.Tree.Snapshot(), peer, f); back != nil {
		s.Warn("nothing has arrived from %s, so the preparations for the merge are undone", peer)
		return errors.Join(err, s.Apply(back))
	}
	s.Warn("the trees are partly merged, so the merge is not undone; marsadm merge-cluster %s continues it", peer)
	return err
}

// awaitMerge waits until both clusters know the hosts of each other.
func awaitMerge(ctx context.Context, s *control.Session, peer, addr string, f rules.OtherCluster) error {
	where := s.Command + " " + peer + " on " + s.Node
	err := s.Await(ctx, where, "the tree of "+peer+" has arrived", []string{"", schema.AddressDir.Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			for _, h := range slices.Sorted(maps.Keys(f.IPs)) {
				if !schema.Address.Of(h).Exists(t) {
					return false, h + " is not known here yet"
				}
			}
			return true, ""
		})
	if err != nil {
		return err
	}
	for {
		theirs, err := probeCluster(ctx, s, peer, addr)
		if err != nil {
			return err
		}
		if _, err := s.Tree.Rescan("", schema.AddressDir.Path); err != nil {
			return err
		}
		mine := schema.UUID.Get(s.Tree)
		missing := ""
		for _, h := range symlinktree.Hosts(s.Tree) {
			if theirs.IPs[h] == "" {
				missing = h
			}
		}
		if missing == "" && theirs.UUID == mine {
			s.Done("one cluster: uuid %s, hosts %s", mine, rules.Words(symlinktree.Hosts(s.Tree)))
			return nil
		}
		if err := wait.Sleep(ctx, 5*s.Env.Poll); err != nil {
			if !errors.Is(err, control.ErrDeadline) {
				return err
			}
			return &refusal.TimeoutError{Where: where, What: peer + " knows this cluster",
				Last: "it does not know " + rules.OrMissing(missing), After: s.Timeout}
		}
	}
}

// BackupTree writes all links into a file, one a line, so that a wrong merge can be repaired.
func BackupTree(s *control.Session, dir string) error {
	if dir == "" {
		return nil
	}
	var b strings.Builder
	var walk func(dir string)
	walk = func(dir string) {
		for _, e := range s.Tree.List(dir) {
			fmt.Fprintf(&b, "%s -> %s @%s\n", e.Path, e.Value, e.Stamp)
		}
		for _, d := range s.Tree.Dirs(dir) {
			walk(filepath.Join(dir, filepath.Base(d)))
		}
	}
	walk("")
	name := filepath.Join(dir, fmt.Sprintf("mars-tree-%s-%s.txt", s.Node, s.Env.Now().UTC().Format("20060102T150405")))
	if err := os.WriteFile(name, []byte(b.String()), 0o600); err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	s.Inform("all links of this node are in %s", name)
	return nil
}

// CreateUUID gives an identity to a tree that has none.
func CreateUUID(_ context.Context, s *control.Session) error {
	if uuid, ok := s.Tree.Get(schema.UUID.Path); ok {
		return refusal.Exists.New("a cluster keeps its identity for ever", "there is a uuid already: %s", uuid)
	}
	return s.Apply([]change.Op{change.Set(schema.UUID.To(s.Host + "_" + s.Tree.Clock().Now().String()))})
}
