package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

// pinned is node a with the members b and c, and the backup node d. All keys are pinned.
type pinned struct {
	testing.TB
	*Merger
	situation situation
	ids       map[string]*transport.Identity
}

func newPinned(t testing.TB) *pinned {
	p := &pinned{TB: t, ids: map[string]*transport.Identity{}}
	p.Merger = newMerger(t, &p.situation)
	for _, name := range []string{"a", "b", "c", "d"} {
		id, err := transport.NewIdentity(transport.NewSecret(), name, filepath.Join(t.TempDir(), "key"))
		if err != nil {
			t.Fatal(err)
		}
		p.ids[name] = id
		p.set(schema.Address.Of(name).To("10.0.0.1"))
		p.set(schema.Key.Of(name).To(schema.NodeKey{Key: id.Key()}))
	}
	p.set(schema.Backup.Of("d").To([]string{"r0"}))
	return p
}

func (p *pinned) set(path, value string) {
	if err := p.tree.Set(path, value); err != nil {
		p.Fatal(err)
	}
}

func (p *pinned) get(path string) string { v, _ := p.tree.Get(path); return v }

// entry returns a new entry with the signature of signer; without one if that is "".
func (p *pinned) entry(signer, path, value string) transport.TreeEntry {
	e := transport.TreeEntry{Path: path, Value: value, Stamp: int64(p.tree.Clock().Now())}
	if signer != "" {
		e.Proof = p.ids[signer].Prove([]transport.TreeEntry{e})
	}
	return e
}

type named struct {
	situation
	name string
}

func (n named) Name() string { return n.name }

func (p *pinned) batch(sender string, list ...transport.TreeEntry) MergeBatch {
	return MergeBatch{From: named{p.situation, sender}, Entries: list}
}

// takes reports whether node a takes an entry from a sender.
func (p *pinned) takes(sender string, e transport.TreeEntry) bool {
	got, err := p.Merge(p.Context(), p.batch(sender, e))
	have, _ := p.tree.Entry(e.Path)
	taken := have == admission.KeyEntryOf(e)
	if err != nil || (taken && len(got.Refused) > 0) {
		p.Errorf("%s from %s: %v, refused %v", e.Path, sender, err, got.Refused)
	}
	return taken
}

func TestAuthority(t *testing.T) {
	for _, c := range []struct {
		sender, signer, path, value string
		want                        bool
	}{
		{"b", "", r0 + "primary", "c", true},
		{"b", "", r0 + "todo-c/attach", "0", true},
		{"b", "", r0 + "replay-b", later, true},
		{"b", "", r0 + "data-c", gone, true},
		{"b", "c", r0 + "replay-c", later, true},
		{"b", "d", r0 + "replay-d", later, true},
		{"b", "a", r0 + "actual-a/nbd-socket", "/run/r0", true},
		{"b", "", r0 + "replay-gone", later, true}, // no node of the cluster

		{"b", "", r0 + "replay-c", later, false},
		{"b", "b", r0 + "replay-c", later, false},
		{"b", "", r0 + "data-c", "/etc/passwd", false},
		{"b", "", r0 + "todo-c/volume-disk-wal", "4096,copy,/etc/passwd", false},
		{"b", "", r0 + "lineage-000000003-c", "x", false},
		{"b", "", r0 + "actual-c/new-link", "1", false},
		{"b", "", "actual-c/time", "1", false},
		{"b", "b", r0 + "actual-a/nbd-socket", "/run/r0", false},
		{"b", "", r0 + "syncstatus-a", "0", false},

		{"d", "d", r0 + "replay-d", later, true},
		{"d", "", r0 + "todo-d/attach", "1", true},
		{"d", "", "ips/ip-d", "10.0.0.9", true},
		{"d", "", r0 + "primary", "d", false},
		{"d", "", r0 + "data-b", gone, false},
		{"d", "", r0 + "log-000000001-b", gone, false},
		{"d", "", r0 + "defaults/deleted", "1", false},
		{"d", "c", r0 + "replay-c", later, false}, // it passes nothing on
		{"d", "d", r0 + "actual-d/is-primary", "1", false},
		{"d", "d", r0 + "faked-d", "grown,0", false},
		{"d", "d", r0 + "lineage-000000003-d", "x", false},
		{"d", "d", r0 + "version-000000003-d", version("d"), false},
		{"d", "d", r0 + "version-999999999-d", version("b"), false},
		{"d", "d", "resource-r1/data-d", "/d", false},
		{"d", "", "todo-global/backup-d", gone, false},
		{"d", "", "todo-global/key-d", "other", false},
		{"d", "", "todo-global/key-b", "revoked,other", false},
		{"d", "", "userspace/word", "1", false},

		{"stranger", "", r0 + "primary", "c", false},
	} {
		p := newPinned(t)
		if got := p.takes(c.sender, p.entry(c.signer, c.path, c.value)); got != c.want {
			t.Errorf("%s -> %s from %s, signed by %q: taken %v, want %v", c.path, c.value, c.sender, c.signer, got, c.want)
		}
	}
}

// A signature is valid for exactly one path, value and stamp.
func TestChangedEntryIsRefused(t *testing.T) {
	p := newPinned(t)
	right := p.entry("c", r0+"syncstatus-c", "4096")
	path, value, stamp := right, right, right
	path.Path, value.Value, stamp.Stamp = r0+"actsize-c", "8192", right.Stamp+1
	for _, e := range []transport.TreeEntry{path, value, stamp} {
		if p.takes("b", e) {
			t.Errorf("%+v is taken", e)
		}
	}
	if !p.takes("b", right) {
		t.Error("the entry itself is refused")
	}
}

// A signature that was verified before does not count for other digests, or for another node.
func TestKnownSignatureIsNotReused(t *testing.T) {
	p := newPinned(t)
	own, forged := p.entry("", r0+"syncstatus-c", "4096"), p.entry("", r0+"syncstatus-d", "4096")
	own.Proof = p.ids["c"].Prove([]transport.TreeEntry{own, forged})
	forged.Proof = own.Proof
	if !p.takes("b", own) || p.takes("b", forged) {
		t.Error("the signature of c has to count for its link, and not for that of d")
	}
	right := p.entry("c", r0+"actsize-c", "4096")
	forged = p.entry("b", r0+"actsize-c", "8192")
	forged.Proof.Signature = right.Proof.Signature
	if p.takes("b", forged) || !p.takes("b", right) || p.takes("b", forged) {
		t.Error("the signature has to count for its digests, and for no others")
	}
}

// An order of a member changes the position of this node, but neither its disk nor a protected replica.
func TestOrderedLinks(t *testing.T) {
	for _, c := range []struct {
		path, value     string
		protected, want bool
	}{
		{r0 + "syncstatus-a", "512", false, true},
		{r0 + "syncstatus-a", "512", true, false},
		{r0 + "syncstatus-c", "512", false, false},
		{"resource-r1/syncstatus-a", "512", false, false},
		{r0 + "data-a", "/other", false, false},
		{r0 + "todo-a/volume-disk-wal", "4096,copy,/other", false, false},
	} {
		p := newPinned(t)
		p.set(schema.Protect.Of("r0", "a").To(c.protected))
		path, value := schema.LinkOrder.Of("r0", "a").To([]schema.LinkValue{{Path: c.path, Value: c.value}})
		p.takes("b", p.entry("", path, value))
		if (p.get(c.path) == c.value) != c.want {
			t.Errorf("%+v: the link is %q", c, p.get(c.path))
		}
	}
}

func TestRevokedNodeIsIgnored(t *testing.T) {
	p := newPinned(t)
	p.set(schema.Key.Of("b").To(schema.NodeKey{Key: p.ids["b"].Key(), Revoked: true}))
	for path, value := range map[string]string{r0 + "replay-b": later, r0 + "primary": "c", "todo-global/key-b": p.ids["b"].Key()} {
		if p.takes("b", p.entry("b", path, value)) {
			t.Errorf("%s is taken", path)
		}
	}
	if !p.takes("b", p.entry("", "ips/ip-b", gone)) {
		t.Error("b cannot finish to leave")
	}
}

func TestOldTrust(t *testing.T) {
	for path, value := range map[string]string{"ips/ip-old": "10.0.0.5", "actual-c/buildtag": "marsd-userspace-v0.1.x"} {
		p := newPinned(t)
		p.set(path, value)
		if !p.takes("b", p.entry("", r0+"replay-c", later)) || p.takes("d", p.entry("", r0+"primary", "d")) {
			t.Errorf("with %s a member needs a proof, or the backup node can give orders", path)
		}
		p.set(schema.Protect.Of("r0", "a").To(true))
		if p.takes("b", p.entry("", r0+"skip-check-a", "7")) {
			t.Errorf("with %s a member can change a protected replica", path)
		}
	}
	p := newPinned(t)
	p.set("actual-d/buildtag", "marsd-userspace-v0.1.x") // a backup node cannot bring the old trust back
	p.set(schema.Buildtag.Of("c").To(buildtag.Of("v0.3")))
	b := p.batch("b", p.entry("", r0+"replay-c", later))
	for _, b.Joining = range []bool{false, true} {
		if _, err := p.Merge(t.Context(), b); err != nil || (p.get(r0+"replay-c") == later) != b.Joining {
			t.Errorf("joining %v: replay-c is %q, %v", b.Joining, p.get(r0+"replay-c"), err)
		}
	}
}

// A link of b that was set here by hand gets the value of b again, but a newer link of b does not.
func TestWrongLinkIsCorrected(t *testing.T) {
	p := newPinned(t)
	first, second := p.entry("b", r0+"replay-b", ownReplay), p.entry("b", r0+"replay-b", later)
	p.set(r0+"replay-b", "log-000000009-b,0,0")
	if p.takes("c", second) || !p.takes("b", second) || p.takes("b", first) {
		t.Errorf("replay-b is %s, want %s and only from b itself", p.get(r0+"replay-b"), later)
	}
	if v, _ := os.Readlink(filepath.Join(p.cfg.Root, r0, "replay-b")); v != later {
		t.Errorf("the disk has %s", v)
	}
}

// A status link of b without a signature gives way to an older tombstone from b, unless a value after that has a
// signature.
func TestLostStatusGetsOlderTombstone(t *testing.T) {
	for _, c := range []struct {
		about, path, sender string
		provenLater, want   bool
	}{
		{"from its author", "actual-b/status", "b", false, true},
		{"from another node", "actual-b/status", "c", false, false},
		{"before a proven value", "actual-b/status", "b", true, false},
		{"for no status link", r0 + "replay-b", "b", false, false},
	} {
		p := newPinned(t)
		p.takes("b", p.entry("b", c.path, ownReplay))
		tombstone := p.entry("", c.path, gone)
		if c.provenLater {
			p.takes("b", p.entry("b", c.path, later))
		} else {
			p.set(c.path, later)
		}
		if got := p.takes(c.sender, tombstone); got != c.want {
			t.Errorf("a tombstone %s: taken %v, want %v", c.about, got, c.want)
		}
	}
}

func TestInventedStatusIsDropped(t *testing.T) {
	p := newPinned(t)
	p.takes("b", p.entry("b", "actual-b/proven", "1"))
	for _, path := range []string{"actual-b/invented", "actual-c/other", r0 + "version-000000007-b"} {
		p.set(path, "1")
	}
	before := p.tree.Snapshot()
	if err := p.DropUnproven("b", before, before.AllDirs()); err != nil {
		t.Fatal(err)
	}
	if p.tree.Snapshot().Total() != before.Total()-1 || p.get("actual-b/invented") != "" {
		t.Errorf("the status of b is %v", p.tree.List("actual-b"))
	}
}

// A log stays while another member needs it by its own links, also if these arrive with the tombstone.
func TestLogOfLaggingMemberStays(t *testing.T) {
	p := newPinned(t)
	first := symlinktree.NewVersion(1, "b", 100, "")
	p.set(r0+"data-c", "/c")
	p.set(r0+"replay-c", "log-000000001-b,0,0")
	p.set(r0+"version-000000001-c", symlinktree.NewVersion(1, "b", 0, "").String())
	for _, h := range []string{"a", "b"} {
		p.set(r0+"version-000000001-"+h, first.String())
		p.set(r0+"version-000000002-"+h, symlinktree.NewVersion(2, "b", 100, first.Head()).String())
	}
	for _, signer := range []string{"b", "c"} {
		b := p.batch("b", p.entry("", r0+"log-000000001-b", gone), p.entry(signer, r0+"replay-c", ownReplay))
		if _, err := p.Merge(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		if st, _ := os.Lstat(filepath.Join(p.cfg.Root, r0, "log-000000001-b")); st.Mode().IsRegular() != (signer == "b") {
			t.Errorf("the position of c is signed by %s, and the log is %v", signer, st.Mode())
		}
	}
}

func (p *pinned) many(pattern string, count int) (list []transport.TreeEntry) {
	for i := range count {
		list = append(list, p.entry("", fmt.Sprintf(pattern, i), "1"))
	}
	return list
}

func TestLimits(t *testing.T) {
	p := newPinned(t)
	if _, err := p.Merge(t.Context(), p.batch("b", p.many("userspace/n%d", 1100)...)); !errors.Is(err, errMergeLimit) {
		t.Errorf("a flood: %v", err)
	}
	if total := p.tree.Snapshot().Total(); total != p.cfg.MaxLinks {
		t.Errorf("%d links, want %d", total, p.cfg.MaxLinks)
	}
	if !p.takes("b", p.entry("", "userspace/n1", "2")) || !p.takes("b", p.entry("b", r0+"version-000000003-b", version("b"))) {
		t.Error("a full tree refuses a new value, or the link of a new log")
	}

	p = newPinned(t)
	p.cfg.MaxLinks = 100 * maxBackupLinks
	surplus := p.entry("d", "actual-d/msg-surplus", "1")
	_, err := p.Merge(t.Context(), p.batch("d", append(p.many("actual-d/msg-%d", maxBackupLinks), surplus)...))
	if p.cfg.Signatures.Newest(surplus.Path).Stamp != 0 {
		t.Error("the proof of a link beyond the limit is kept")
	}
	if got := p.tree.Snapshot().Len("actual-d"); got != maxBackupLinks || !errors.Is(err, errMergeLimit) {
		t.Errorf("a backup node has added %d links: %v", got, err)
	}
}

func TestMergeStops(t *testing.T) {
	p := newPinned(t)
	p.cfg.MaxLinks = 100 * storeChunk
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	list := append(p.many("userspace/n%d", storeChunk+1), p.entry("b", "actual-b/time", "1"))
	slices.Reverse(list)
	_, err := p.Merge(ctx, p.batch("b", list...))
	if got := p.tree.Snapshot().Len("userspace"); got != storeChunk || !errors.Is(err, context.Canceled) || p.get("actual-b/time") != "" {
		t.Errorf("%d links and the heartbeat %q are merged: %v", got, p.get("actual-b/time"), err)
	}
}

// A signature is kept before its entry is merged. Meanwhile peers get the entry before, with its signature.
func TestEntryBeforeIsStillProven(t *testing.T) {
	p := newPinned(t)
	first := p.entry("c", r0+"replay-c", ownReplay)
	p.takes("c", first)
	p.cfg.Signatures.Check("c", "c", p.entry("c", r0+"replay-c", later))
	if sent := p.cfg.Signatures.Attach(p.ids["a"], []symlinktree.Entry{admission.KeyEntryOf(first)}); !slices.Equal(sent, []transport.TreeEntry{first}) {
		t.Errorf("it sends %+v", sent)
	}
}

// After a restart a node passes links on with their signatures. If the last one is lost, it also sends the value
// before.
func TestSignaturesSurviveRestart(t *testing.T) {
	p := newPinned(t)
	first := p.entry("c", r0+"replay-c", ownReplay)
	p.takes("b", first)
	if err := p.cfg.Signatures.Close(); err != nil {
		t.Fatal(err)
	}
	second := p.entry("c", r0+"replay-c", later)
	p.takes("c", second)
	file, err := os.OpenFile(filepath.Join(p.cfg.Root, "local-a/proofs"), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = file.WriteString(`{"v":1,"key":"cut o`)
		file.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	again := admission.OpenKeys(admission.KeysConfig{Node: "a", FS: vfs.OS, Log: slog.New(slog.DiscardHandler), Tree: p.tree})
	sent := again.Attach(p.ids["a"], []symlinktree.Entry{admission.KeyEntryOf(second)})
	if len(sent) != 2 || !sent[0].Proof.Covers(first) || !sent[0].Proof.SignedBy(p.ids["c"].Key()) || sent[1].Proof != nil {
		t.Errorf("it sends %+v", sent)
	}
	if dirs := again.DirsWithout(p.tree.Snapshot()); !slices.Contains(dirs, "resource-r0") {
		t.Errorf("it asks for the proofs in %v", dirs)
	}
}

// BenchmarkMergeProven compares the merge of links with and without the checks of their author, for single links and
// for as many as one signature covers. The time is that of one link.
func BenchmarkMergeProven(b *testing.B) {
	for _, count := range []int{1, transport.MaxProven} {
		for _, sender := range []string{"unchecked", "c", "b"} { // from the author, and from a relay
			b.Run(fmt.Sprint(count, "/", sender), func(b *testing.B) {
				p := newPinned(b)
				for i := 0; i < b.N; i += count {
					b.StopTimer()
					list := p.many(r0+"actual-c/msg-%d", count)
					signed := p.ids["c"].Prove(list)
					var plain []symlinktree.Entry
					for i := range list {
						list[i].Proof, plain = signed, append(plain, admission.KeyEntryOf(list[i]))
					}
					b.StartTimer()
					var err error
					if sender == "unchecked" {
						_, err = p.tree.Merge("c", plain)
					} else {
						_, err = p.Merge(b.Context(), p.batch(sender, list...))
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
