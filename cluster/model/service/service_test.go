package service

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/memtree"
)

// created returns the links after apply has made r on a and b. Only a has a site.
func created() memtree.Tree {
	nodes := memtree.Tree{"ips/ip-a": "10.0.0.1", schema.Buildtag.Of("a").Path: "x",
		schema.Pool.Of("a", "p").Path: `{"build":"x","labels":{"site":"east"}}`}
	return nodes.With("size", volume.Plain(1<<20).Grow("top", 1<<20).String(), "primary", "a",
		"data-a", "/p/mars.r.aaaaaaaa", "todo-a/volume-disk-top", "1048576,equal,/p/mars.r.aaaaaaaa.top.t1",
		"data-b", "/p/mars.r.bbbbbbbb", "todo-b/volume-disk-top", "1048576,equal,/p/mars.r.bbbbbbbb.top.t1",
		"replay-a", "log-000000005-a,0,0", "replay-b", "log-000000005-a,0,0",
		"defaults/service-format", `{"disk":"aaaaaaaa","log":5}`, "defaults/service-format-top", `{"disk":"aaaaaaaa.top.t1","log":5}`,
		"defaults/service-filesystem", "xfs", "defaults/service-filesystem-top", "ext4",
		"defaults/service-mount", `{"path":"/srv/db/data","options":"suid"}`, "defaults/service-mount-top", `{"path":"/srv/db"}`,
		"defaults/service-units", "b.service a.service", "defaults/service-address", "east=192.0.2.10/24")
}

func TestFormatDue(t *testing.T) {
	for _, c := range []struct {
		name, want string
		links      []string
	}{
		{"a new resource", "a:r a:r.top", nil},
		{"the creator has restarted", "a:r a:r.top", []string{"replay-a", "log-000000006-a,0,0"}},
		{"a member is before the creation", "a:r a:r.top", []string{"replay-b", "log-000000004-b,0,0"}},
		{"one order is spent", "a:r.top", []string{"defaults/service-format", ".deleted"}},
		{"one order is broken", "a:r.top", []string{"defaults/service-format", "{}"}},
		{"one key has ended", "a:r", []string{"defaults/service-filesystem-top", ".deleted"}},
		{"a successor", "", []string{"primary", "b"}},
		{"the creator lacks the writes of a successor", "", []string{"replay-b", "log-000000006-b,0,0"}},
		{"a later replica on that node", "a:r.top", []string{"data-a", "/p/mars.r.cccccccc"}},
		{"a later volume of that name", "a:r", []string{"todo-a/volume-disk-top", "1048576,equal,/p/mars.r.aaaaaaaa.top.t2"}},
		{"a disk of the administrator", "a:r.top", []string{"data-a", "/dev/vg/r"}},
		{"an unfinished restore", "", []string{"defaults/incomplete", `{"source":"/t"}`}},
		{"an archive has that name", "", []string{"defaults/service-hold", `{"reason":"archive"}`}},
		{"a broken hold", "", []string{"defaults/service-hold", "?"}},
	} {
		tree := created().With(c.links...)
		var due []string
		for _, host := range []string{"a", "b"} {
			for _, name := range []string{volume.First, "top"} {
				if FormatDue(tree, "r", host, name) {
					due = append(due, host+":"+volume.DeviceName("r", name))
				}
			}
		}
		if got := strings.Join(due, " "); got != c.want {
			t.Errorf("%s: %q is due, want %q", c.name, got, c.want)
		}
	}
}

func TestHoldKeepsPartsBack(t *testing.T) {
	digests := map[string]bool{}
	for hold, want := range map[string]string{
		".deleted":              "[/srv/db /srv/db/data] [b.service a.service] true",
		`{"reason":"restored"}`: "[/srv/db /srv/db/data] [] false",
		`{"reason":"archive"}`:  "[] [] false",
	} {
		tree := created().With("defaults/service-hold", hold)
		local := For(tree, "r", "a")
		var paths []string
		for _, v := range local.Volumes {
			paths = append(paths, v.Path)
		}
		if got := fmt.Sprint(paths, local.Units, local.Address.IsValid()); got != want {
			t.Errorf("with the hold %s, a runs %s, want %s", hold, got, want)
		}
		digests[Wanted(tree, "r").Digest()] = true
	}
	if len(digests) != 3 {
		t.Errorf("the digests %v do not tell the holds apart", digests)
	}
}

func TestObstacles(t *testing.T) {
	const all = "/srv suid a b 192.0.2.10"
	for _, c := range []struct {
		host, allowed, want string
		links               []string
	}{
		{"a", all, "[]", nil},
		{"a", "", "lacks /srv/db, /srv/db/data, suid, b.service, a.service, 192.0.2.10}", nil},
		{"a", "", "a directory for file systems", []string{"defaults/service-mount", ".deleted"}},
		{"a", "/srv suid a", "lacks b.service}", []string{"defaults/service-hold", `{"reason":"restored"}`}},
		{"b", all, "no pool of the node has that label", nil},
		{"a", all, "no virtual IP for the site east", []string{"defaults/service-address", "west=192.0.2.10/24"}},
		{"a", all, "service-mount is broken", []string{"defaults/service-mount", `{"path":"/srv/../etc"}`}},
		{"a", all, "service-mount is broken", []string{"defaults/service-mount", `{"path":"/srv/x","options":"bind"}`}},
		{"a", all, "service-mount is broken", []string{"defaults/service-mount", "/srv/x"}},
	} {
		allowed, err := conf.ParseAllowance(strings.Fields(c.allowed))
		got := fmt.Sprint(For(created().With(c.links...), "r", c.host).Obstacles(allowed))
		if err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s allows %q, with %v: %s (%v), want %s", c.host, c.allowed, c.links, got, err, c.want)
		}
	}
}
