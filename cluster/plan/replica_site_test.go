package plan

import (
	"maps"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// atTwoSites returns the links with which c is a neighbour of b, and fetches from a. more has pairs of a path and a value.
func atTwoSites(more ...string) map[string]string {
	links := maps.Clone(base)
	maps.Copy(links, map[string]string{
		"replay-a": base["replay-b"], "replay-c": base["replay-b"], "version-000000001-c": version(1, "a", 100, ""),
		"syncstatus-c": "4096", "todo-c/connect": "1", "actual-b/is-attached": "1", "actual-c/is-attached": "1",
	})
	for host, site := range map[string]string{"a": "east", "b": "west", "c": "west"} {
		links["../ips/ip-"+host] = "192.0.2.1"
		links["../actual-"+host+"/buildtag"] = "new"
		links["../actual-"+host+"/pool-p"] = poolAt(site)
	}
	for i := 0; i < len(more); i += 2 {
		links[more[i]] = more[i+1]
	}
	return links
}

func poolAt(site string) string { return `{"build":"new","labels":{"site":"` + site + `"}}` }

func endsAt(a, b, c int64) LogEnds {
	at := func(offset int64) logfile.Position { return logfile.Position{Log: log(1, "a"), Offset: offset} }
	return LogEnds{"a": at(a), "b": at(b), "c": at(c)}
}

// fetchesFrom returns the facts of b with a subscription at peer; none if that is empty.
func fetchesFrom(peer string, site SiteFacts) func(*Facts) {
	return func(f *Facts) {
		site.Now = endsAt(100, 100, 100)
		f.Site = &site
		f.Fetch.Peer = peer
		if peer == "" {
			f.Fetch = nil
		}
	}
}

var wrongCopy = schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent,
	Defect: schema.Defect{Kind: schema.DefectOdd, Found: 1, Bytes: 512, Count: 1, Spans: schema.Spans{{Len: 512}}}}.String()

func TestRelay(t *testing.T) {
	type site = SiteFacts
	relayed := func(more ...string) map[string]string { return atTwoSites(append(more, "actual-b/relay", "c")...) }
	joins := "use relay c; " + StopFetch{}.String()
	leaves := "use no relay; " + StopFetch{}.String()
	direct := fetchesFrom("a", site{})
	viaC := fetchesFrom("c", site{})
	besidePrimary := relayed("sync-mode", symlinktree.SyncMode{Members: 1}.String(),
		"data-d", "/d", "syncstatus-d", "4096", "replay-d", base["replay-b"], "todo-d/connect", "1", "actual-d/is-attached", "1",
		"../ips/ip-d", "192.0.2.1", "../actual-d/buildtag", "new", "../actual-d/pool-p", poolAt("east"))
	withD := func(f *Facts) {
		viaC(f)
		f.Alive["d"] = true
	}
	for _, r := range []row{
		{"the first name keeps the line", atTwoSites(), direct, ""},
		{"a member that is behind yields", atTwoSites(), fetchesFrom("a", site{BeforeSlack: endsAt(200, 0, 200)}), joins},
		{"the relay stays", relayed(), viaC, ""},
		{"the relay is asked", relayed(), fetchesFrom("", site{}), Fetch{Log: log(1, "a"), Peer: "c", Limit: -1}.String()},
		{"a circle ends", relayed("actual-c/relay", "b"), viaC, leaves},
		{"it prefers this node", relayed("connect-c", "b"), viaC, leaves},
		{"the own list wins", relayed("connect-b", "a"), viaC, leaves},
		{"a FLUSH waits", relayed("sync-mode", symlinktree.SyncMode{Members: 1}.String()), viaC, leaves},
		{"a member beside the primary confirms", besidePrimary, withD, ""},
		{"that member is silent", besidePrimary, viaC, leaves},
		{"it is paused", relayed("todo-c/connect", "0"), viaC, leaves},
		{"it differs", relayed("../"+schema.Verified.Of("r0", "c").Path, wrongCopy), viaC, leaves},
		{"it is a backup node", relayed("../todo-global/backup-c", "r0"), viaC, leaves},
		{"it is at a third site", relayed("../actual-c/pool-p", poolAt("north")), viaC, leaves},
		{"the primary is at this site", relayed("../actual-a/pool-p", poolAt("west")), viaC, leaves},
		{"it stands still", relayed(), fetchesFrom("c", site{BeforeStandstill: endsAt(200, 100, 100)}), leaves},
		{"it lags", relayed(), fetchesFrom("c", site{BeforeLag: endsAt(200, 0, 0), MayTry: true}), "try the primary; " + leaves},
		{"it lags after a trial", relayed(), fetchesFrom("c", site{BeforeLag: endsAt(200, 0, 0)}), ""},
	} {
		t.Run(r.name, r.run)
	}
}

func TestRelayWithAutoFailover(t *testing.T) {
	type site = SiteFacts
	_, voters := schema.Voters.To(schema.VoterGroup{ID: 1, Nodes: []string{"a", "b", "c"}})
	links := func(maxLoss time.Duration, to []string, more ...string) map[string]string {
		_, settings := schema.AutoFailover.Of("r0").To(schema.FailoverSettings{Switch: schema.FailoverOn, MaxLoss: maxLoss, To: to})
		common := []string{"../defaults/voters", voters, "defaults/auto-failover", settings, "actual-b/relay", "c"}
		return atTwoSites(append(common, more...)...)
	}
	enrolled := func(limits schema.RoleLimits) []string {
		_, record := schema.Role.Of("r0", "a").To(schema.RoleRecord{Holder: "a", Phase: schema.RoleHeld, Group: 1, Version: 1,
			Standbys: []schema.Standby{{Node: "b"}}, Limits: limits})
		return []string{"actual-a/role-record", record}
	}
	const wide, tight = 30 * time.Second, 29 * time.Second
	onlyC := []string{"c"}
	leaves := "use no relay; " + StopFetch{}.String()
	viaC := fetchesFrom("c", site{})
	viaSlowC := fetchesFrom("c", site{BeforeStandstill: endsAt(200, 0, 0), MayTry: true})
	for _, r := range []row{
		{"a wide bound", links(wide, nil, enrolled(schema.RoleLimits{MaxLoss: wide})...), viaC, ""},
		{"a tight bound", links(tight, nil), viaC, leaves},
		{"a tight bound is still in force", links(wide, nil, enrolled(schema.RoleLimits{MaxLoss: tight})...), viaC, leaves},
		{"mode sync is still in force", links(wide, nil, enrolled(schema.RoleLimits{Sync: 1, After: time.Hour})...), viaC, leaves},
		{"it cannot be a standby", links(tight, onlyC), viaC, ""},
		{"it still is one", links(tight, onlyC, enrolled(schema.RoleLimits{MaxLoss: tight})...), viaC, leaves},
		{"the standby keeps the line", links(tight, onlyC, "actual-b/relay", ""), fetchesFrom("a", site{}), "use relay c; " + StopFetch{}.String()},
		{"a standby tries early", links(wide, nil), viaSlowC, "try the primary; " + leaves},
		{"another member does not", links(wide, onlyC), viaSlowC, ""},
	} {
		t.Run(r.name, r.run)
	}
}

func TestSuppliers(t *testing.T) {
	for name, c := range map[string]struct {
		links    map[string]string
		supplies bool
	}{
		"a neighbour":                {atTwoSites(), true},
		"in its own sync":            {atTwoSites("syncstatus-c", "512"), true},
		"it differs":                 {atTwoSites("../"+schema.Verified.Of("r0", "c").Path, wrongCopy), false},
		"a preferred backup node":    {atTwoSites("../todo-global/backup-c", "r0", "connect-b", "c"), false},
		"the primary is preferred":   {atTwoSites("connect-b", "a,c"), false},
		"the neighbour is preferred": {atTwoSites("connect-b", "c,a"), true},
	} {
		list := Suppliers(snapshot(t, c.links), "r0", "b", "a", caughtUpFacts().Alive)
		if supplies := len(list) > 0; supplies != c.supplies {
			t.Errorf("%s: the suppliers are %+v", name, list)
		}
	}
}
