package plan

import (
	"testing"

	"mars/internal/format/volume"
)

func TestVolumes(t *testing.T) {
	const (
		with    = "volumes=:4096+wal:4096"
		without = "volumes=:4096+-:4096"
		removed = "volumes=:4096+-log-000000002-a:4096"
	)
	tree := func(own, published string, extra ...string) map[string]string {
		m := map[string]string{"actual-b/replica-size": own, "size": published}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	// engine gives the engine a layout. disks are its further volumes that have a disk.
	engine := func(layout string, role func(*Facts), disks ...string) func(*Facts) {
		return func(f *Facts) {
			if role != nil {
				role(f)
			}
			f.Layout, _ = volume.Parse(layout)
			f.Size, f.Disks = f.Layout.Size(), map[string]int64{volume.First: 4096}
			for _, name := range disks {
				f.Disks[name] = 4096
			}
		}
	}
	disk := []string{"todo-b/volume-disk-wal", "4096,copy,/dev/wal"}
	complete := append([]string{"syncstatus-b", "8192"}, disk...)
	designated := []string{"primary", "b", "actual-a/is-primary", "0"}
	primary := append([]string{"replay-b", "log-000000002-b,50,0", "version-000000002-b", version(2, "b", 50, v1)}, designated...)
	for _, r := range []row{
		{"a secondary waits for the record of a new volume", tree("4096", with), nil, ""},
		{"it copies nothing without a disk", tree(with, with), engine(with, nil), ""},
		{"it opens a disk that it gets", tree(with, with, disk...), engine(with, nil), "reshape to " + with + " leads=false"},
		{"not the disk of an earlier volume", tree(with, with, disk[0], "1024,copy,/dev/wal"), engine(with, nil), ""},
		{"then it copies", tree(with, with, append(disk, "actual-a/replica-size", with)...), engine(with, nil, "wal"), "sync from a restart=false"},
		{"not zeroes from a primary that removes the volume", tree(with, with, append(disk, "actual-a/replica-size", without)...),
			engine(with, nil, "wal"), "say:" + ReasonSyncStart},
		{"it keeps a volume before the log of its removal", tree(with, removed, complete...), engine(with, nil, "wal"), ""},
		{"also one that it lacks, so that a takeover names it", tree(with, removed), engine(with, nil), ""},
		{"also before its sync end", tree(with, removed, append(complete, "syncpos-b", "log-000000001-a,500,0")...), engine(with, nil, "wal"), ""},
		{"not during its first sync", tree(with, removed, "syncstatus-b", "0"), engine(with, nil), "reshape to " + without + " leads=false"},
		{"it replays the log of a dead primary that had a removed volume", tree(without, without, "syncstatus-b", "8192", "actual-a/replica-size", with),
			engine(without, nil), ""},
		{"a new volume is never growth by zeroes", tree("4096", with, "grown-by-zeroes", "4096,8192"),
			func(f *Facts) { f.Zeroing.ReplayWaits = true }, "reshape to " + with + " leads=false"},
		{"a source that is left of a finished sync means nothing", tree(with, with, append(append(complete, designated...), "syncsource-b", "a")...),
			engine(with, nil, "wal"), "stop-fetch; replay false"},
		{"no handover to a member that has a hole for a volume", tree(without, with, append(designated, "syncstatus-b", "8192")...), engine(without, nil),
			"say:err-volumes; say:" + ReasonInconsistent},
		{"it does not replay into other volumes", tree(with, "12288", append(complete, "actual-a/replica-size", "12288")...),
			engine(with, nil, "wal"), "say:err-volumes; say:err-volumes; replay false"},
		{"no handover to a member that lacks a volume", tree(with, with, designated...), engine(with, nil), "say:" + ReasonInconsistent},
		{"a primary publishes its layout", tree(with, "4096", append(complete, primary...)...), engine(with, leading, "wal"), "publish layout"},
		{"it revokes the removal by another primary", tree(with, removed, append(complete, primary...)...), engine(with, leading, "wal"), "publish layout"},
		{"it takes no volume from another primary", tree("4096", with, primary...), leading, "reshape to " + without + " leads=true"},
	} {
		t.Run(r.name, r.run)
	}
}
