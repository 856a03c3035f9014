package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// Negative control: each rule about nodes, the desired state and wishes finds a mistake, and none without it.
func TestClusterMutants(t *testing.T) {
	testutil.Long(t)
	// also runs a further command after each one with a word, and reports success. "b: " lets it run on that node.
	also := func(word, other string) func(*model) {
		return func(m *model) {
			m.misrun = func(line []string, run func(...string) int) int {
				if code := run(line...); !slices.Contains(line, word) {
					return code
				} else if on, rest, ok := strings.Cut(other, ": "); ok {
					time.Sleep(time.Second) // the links arrive
					m.w.named(on).marsadm(scenarioTimeout, strings.Fields(rest)...)
				} else {
					run(strings.Fields(other)...)
				}
				return cli.ExitDone
			}
		}
	}
	// afterwards changes each node after a command with a verb.
	afterwards := func(verb string, change func(*node)) func(*model) {
		return func(m *model) {
			m.misrun = func(line []string, run func(...string) int) int {
				code := run(line...)
				for _, n := range m.w.nodes {
					if line[0] == verb {
						change(n)
					}
				}
				return code
			}
		}
	}
	// The test fails if these files stay.
	hideTarget := func(n *node) { _ = n.w.model.server.Rename(archiveTarget, serverMount+"/gone") }
	removeSaved := func(n *node) {
		for _, name := range n.list(root + "/" + res.Dir()) {
			if strings.Contains(name, "discarded-log-") {
				_ = n.files().Remove(name)
			}
		}
	}
	leaveDisk := func(n *node) { _ = vfs.WriteFile(n.files(), poolDir+"/mars."+n.name+"/mars.k1.aaaaaaaa", nil, false) }
	// skipsRestore takes each existing resource for the stored one.
	skipsRestore := func(m *model) {
		m.misrun = func(line []string, run func(...string) int) int {
			if line[0] == "restore" {
				return cli.ExitDone
			}
			return run(line...)
		}
	}
	const (
		web     = "must b: create-resource web --size 72K --on b,c;sleep 2s;"
		split   = "isolate a;write r 0 1;must c: failover --from a;mend;"
		window  = "must a: set-retention-wish r 1h;sleep 8s;must b: set-protection r on;"
		archive = "must b: set-target offsite /server/archive;sleep 1s;must a: set-archive-wish r offsite 7d;sleep 8s;"
	)
	for name, c := range map[string]struct {
		steps  string
		mutate func(*model)
	}{
		"spared, by drain":          {web + "c: drain a", also("drain", "primary web")},
		"spared, by failover":       {web + "stop a;c: failover --from a", also("failover", "primary web")},
		"spared, by failback":       {web + "c: failback c", also("failback", "primary web")},
		"spared, by apply":          {web + "b: apply - < {resources: {r: {retention: 1h}}}", also("apply", "set-retention-wish web 1h")},
		"done, a role stays":        {"use a;c: drain a", also("drain", "view r")},
		"done, a branch stays":      {split + "c: failback a", also("failback", "view r")},
		"drain, a user ends":        {"use a;c: drain a --live;switch-off", also("drain", "view r")},
		"drain, a FLUSH waits":      {"a: set-sync-mode r sync 1;c: drain b;switch-off", also("drain", "view r")},
		"failback, without force":   {split + "c: failback a", also("failback", "failback a --force")},
		"failback, nothing saved":   {split + "must c: failback a --force", afterwards("failback", removeSaved)},
		"identity, by the name":     {"heal;namesakes a:lose b:apply c:restore", skipsRestore},
		"identity, a late deletion": {"heal;namesakes c:stale-delete", also("delete-resource", "set-link --force (none) resource-k1/primary")},
		"identity, a twin":          {"heal;namesakes c:stale-apply", also("1,", "set-link --force c resource-k1/primary")},
		"turns":                     {"heal;namesakes a:apply-everywhere", afterwards("apply", leaveDisk)},
		"export":                    {"reapply b a", also("apply", "set-retention-wish r 1h")},
		"restore-all, the content":  {"heal;restore-all c 0", func(m *model) { m.misrestore = func(s *state) { s.data[100]++ } }},
		"restore-all, a setting":    {"heal;restore-all c 9", also("restore", "set-retention-wish k1 3h")},
		"wish":                      {archive + "heal", afterwards("set-target", hideTarget)},
		"shortened, a past":         {window + "a: set-retention-wish r 20s --force", also("20s", "b: set-retention r 20s --force")},
		"shortened, an archive":     {archive + "a: set-archive-wish r off --force", also("off", "b: set-archive r off")},
	} {
		rule, _, _ := strings.Cut(name, ",")
		t.Run(name, func(t *testing.T) {
			once(t)
			t.Parallel()
			s := &scenario{seed: clusterSeeds + 2, nodes: 3, members: 2, steps: strings.Split(c.steps, ";")}
			if r := s.play(t, options{}); len(r.found) > 0 {
				t.Fatalf("without the mistake: %.1200v", r.found[0])
			}
			m := newModel(s)
			c.mutate(m)
			if r := s.play(t, options{model: m}); !r.has(rule) {
				t.Errorf("findings %.600v, want %s", r.found, rule)
			}
		})
	}
}
