package cli

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// answerSnapshots is the part of the simulated marsd that carries out a request about a snapshot.
func answerSnapshots(tree *symlinktree.Tree, e symlinktree.Entry) (acted bool) {
	if isJob, acted := answerJob(tree, e); isJob {
		return acted
	}
	to, ok := schema.SnapshotAsk.Row.Match(e.Path)
	if !ok {
		return false
	}
	r := schema.SnapshotAsk.Of(to.Host, string(to.Res), to.Key).Parse(e.Value).V
	reply, link := schema.SnapshotReply.Of(to.Host, string(to.Res), to.Key), schema.Snapshot.Of(to.Res, to.Host, r.Name)
	answer := schema.SnapshotAnswer{Verdict: schema.SnapshotDeleted}
	switch was := reply.Get(tree); {
	case was.Final() && (r.Order != schema.OrderRelease || was.Verdict != schema.SnapshotTaken):
		return false
	case r.Order == schema.OrderTake || r.Order == schema.OrderBorrow:
		name := string(to.Res) + "@" + r.Name
		position := "log-000000001-hosta,4096"
		answer.Verdict = schema.SnapshotTaken
		if strings.HasPrefix(r.PointInTime, "log-") {
			position = r.PointInTime
		}
		for _, v := range schema.Layout.Of(to.Res).Get(tree).Volumes() {
			if device := string(to.Res) + "." + v.Name + "@" + r.Name; v.Name != "" {
				_ = tree.Set(schema.SnapshotVolume.Of(to.Res, to.Host, r.Name+"@"+v.Name).To(schema.SnapshotVolumeState{
					Start: v.Start, Size: v.Size, Socket: "/run/mars/" + device + ".sock", Device: "/dev/mars/" + device}))
			}
		}
		_ = tree.Set(link.To(schema.SnapshotState{At: position, Time: at(""), Size: 64 << 20, Writable: r.Writable,
			Temporary: r.Order == schema.OrderBorrow, Socket: "/run/mars/" + name + ".sock", Device: "/dev/mars/" + name}))
	case r.Order == schema.OrderDelete && link.Get(tree).Users != "":
		answer = schema.SnapshotAnswer{Verdict: schema.SnapshotInUse, Text: link.Get(tree).Users}
	default:
		_ = tree.Unlink(link.Path) // a tombstone would show the random name of a temporary one
	}
	_ = tree.Set(reply.To(answer))
	return true
}

// snapshot and rehearse return the exit code of their command, unless the snapshot has ended meanwhile. rehearse
// records only results that count.
func TestSnapshotCommand(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon("")
	local := r.root + "/local-hostb"
	r.script("lose", `for a in `+local+`/snapshot-r0.*; do ln -sfn "ended,no luck" `+local+`/snapshotted-r0.${a##*.}; done; exit $1`)
	r.script("env", `test "$MARS_DEVICE" = "/dev/mars/r0@$MARS_SNAPSHOT" && test "$MARS_URI" = "nbd+unix:///r0@$MARS_SNAPSHOT?socket=$MARS_SOCKET" &&
		test "$MARS_POSITION" = log-000000001-hosta,4096 && test "$(readlink `+local+`/snapshot-r0.*)" = "keep,$MARS_SNAPSHOT,$1"`)
	r.script("seven", "exit 7")
	for _, c := range []struct {
		line     string
		code     int
		says     string
		recorded int // exit code of the last failover test; -1: none
	}{
		{"snapshot r0 -- $DIR/env ro", 0, "", -1},
		{"snapshot r0 --writable -- $DIR/env rw", 0, "", -1},
		{"snapshot r0 -- $DIR/seven", 7, "", -1},
		{"snapshot r0 -- $DIR/lose 0", 1, "has ended while it was in use: no luck", -1},
		{"rehearse r0 -- $DIR/lose 9", 1, "exit code 9", -1},
		{"rehearse r0 -- $DIR/seven", 7, "", 7},
		{"rehearse r0 -- $DIR/lose 0", 1, "no luck", 7},
		{"rehearse r0 -- $DIR/env rw", 0, "", 0},
	} {
		res := r.run(strings.Fields(c.line)...)
		if res.code != c.code || !strings.Contains(res.err, c.says) || (c.says == "" && res.err != "") {
			t.Errorf("%s: exit %d, want %d: %s", c.line, res.code, c.code, res.err)
		}
		tree := r.tree()
		if last, ok := schema.Rehearsed.Of("r0", "hostb").Lookup(tree); ok != (c.recorded >= 0) || (ok && last.Code != c.recorded) {
			t.Errorf("%s: the last rehearsal is %v, want exit code %d", c.line, last, c.recorded)
		}
		for _, e := range schema.SnapshotAsk.Row.In(tree.List("local-hostb")) {
			t.Errorf("%s: the request %s is still there", c.line, e.Path)
		}
	}
	if res := r.run("rehearse", "r0", "--json", "--", "echo", "dump"); !strings.HasPrefix(res.out, "dump\n") {
		t.Errorf("with --json the program does not keep the output: %+v", res)
	}
}

func TestCommandClearsNoFailedDrill(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon("")
	r.script("look", "exit 0")
	for path, value := range map[string]string{
		schema.Drills.Of("r0").Path:             `{"every":604800}`,
		schema.Rehearsed.Of("r0", "hostb").Path: "1795434600.000000000,3.000,1,log-000000001-hosta,4096",
		schema.Drilled.Of("r0", "hostb").Path:   `{"ended":1795434600000000000,"failure":"it lacks a unit"}`,
	} {
		if err := r.tree().Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	if res := r.run("rehearse", "r0", "--", "$DIR/look"); res.code != 0 || !strings.Contains(res.err, "still counts as failed") {
		t.Errorf("the command: %+v", res)
	}
	if res := r.run("why", "r0"); !strings.Contains(res.out, "the last drill on hostb has failed: it lacks a unit") {
		t.Errorf("the warning is gone: %+v", res)
	}
	r.run("set-rehearse", "r0", "off")
	r.run("rehearse", "r0", "--", "$DIR/look")
	if last := schema.Rehearsed.Of("r0", "hostb").Get(r.tree()); last.Code != 0 {
		t.Errorf("without a schedule, the last test is %v", last)
	}
}

// The command of a temporary snapshot gets the devices of all volumes.
func TestSnapshotCommandWithVolumes(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	if err := r.tree().Set(schema.Layout.Of("r0").Path, "volumes=:50331648+wal:12582912+old-index:4194304"); err != nil {
		t.Fatal(err)
	}
	r.startDaemon("")
	r.script("env", `test "$MARS_VOLUMES" = "wal old-index" && test "$MARS_DEVICE_wal" = "/dev/mars/r0.wal@$MARS_SNAPSHOT" &&
		test "$MARS_URI_old_index" = "nbd+unix:///r0.old-index@$MARS_SNAPSHOT?socket=$MARS_SOCKET_old_index"`)
	if res := r.run("rehearse", "r0", "--", "$DIR/env"); res.code != 0 {
		t.Errorf("exit %d: %s", res.code, res.err)
	}
}
