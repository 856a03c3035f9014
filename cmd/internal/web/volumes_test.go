package web

import (
	"strings"
	"testing"

	"mars/cluster/status"
)

// someVolumes returns three volumes: hosta has all and serves them, hostb copies one and has no disk for another.
func someVolumes(host string) []status.VolumeReport {
	var list []status.VolumeReport
	for i, name := range []string{"db", "db.wal", "db.tmp"} {
		list = append(list, status.VolumeReport{DeviceName: name, Host: host, State: status.VolumeConsistent, SizeBytes: 4096 << i,
			Disk: "/dev/vg/" + name, Present: host == "hosta", OpenCount: int64(i)})
	}
	if host == "hostb" {
		list[1].State, list[1].SyncRest = status.VolumeCopying, 4096
		list[2].State, list[2].SyncRest, list[2].Disk = status.VolumeNoDisk, 16384, ""
	}
	return list
}

func TestPageVolumes(t *testing.T) {
	lacking := func(replication string) status.MemberSummary {
		return member("hostb", func(m *status.MemberSummary) {
			m.State = &status.ReplicaState{DiskState: "Partial[wal]", ReplicationState: replication, Lacks: "wal", Sync: status.ProgressReport{Size: 12288, Rest: 4096}}
		})
	}
	r := resource("db", member("hosta", isPrimary), lacking("Syncing"))
	r.Volumes = append(someVolumes("hosta"), someVolumes("hostb")...)
	got := words(pageOf(t, clusterOf(r)).get("/?resource=db").Body.String())
	for _, want := range []string{"hostb copies wal, 4.0 KiB left", "db.wal hosta: consistent, in use 8.0 KiB on /dev/vg/db.wal",
		"db.wal hostb: copying, 4.0 KiB left", "db.tmp hostb: no disk 16 KiB"} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %q: %s", want, got)
		}
	}
	if got := newReplica(r, lacking("Replaying"), nil); got.State != "lacks wal" || got.Percent != -1 {
		t.Errorf("a member that waits for a disk is shown as %+v, want no full sync", got)
	}
	plain := resource("db", member("hosta", isPrimary))
	if got := pageOf(t, clusterOf(plain)).get("/?resource=db").Body.String(); strings.Contains(got, "Volumes") {
		t.Errorf("the page of a resource with one volume lists volumes: %s", words(got))
	}
}
