package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// makeRecoveryWindow gives the node a timeline of r0: a daily point, an interrupted point without a log, and 16 writes of 512 bytes,
// one a minute.
func (r *rig) makeRecoveryWindow() {
	r.t.Helper()
	dir, scratch, now := r.Abs("resource-r0/local-"+r.node), r.t.TempDir(), at("-1800").Time().UTC()
	begin, name := now, logfile.Name{Seq: 2, Host: "hosta"}
	chain, err := logfile.OpenChain(vfs.OS, scratch)
	must(r.t, errors.Join(err, os.MkdirAll(dir, 0o700)))
	defer chain.Close()
	w, err := chain.Create(name, logfile.WriterOptions{Now: func() time.Time { return now }})
	must(r.t, err)
	for i := range int64(16) {
		now = now.Add(time.Minute)
		_, err := w.Append([]logfile.Entry{{Code: logfile.CodeWrite, Pos: 4096 * i, Data: make([]byte, 512)}})
		must(r.t, err)
	}
	log, err := os.Open(filepath.Join(scratch, name.String()))
	must(r.t, err)
	f, err := timeline.Files{FS: vfs.OS, Dir: dir}.Create(timeline.Segment{ID: 9, Log: name, Size: 1 << 20})
	must(r.t, err)
	must(r.t, errors.Join(f.Append(log, w.End(), make([]byte, 4096)), f.Close(), log.Close(), w.Close()))
	segment, err := json.Marshal(f.Segment)
	must(r.t, err)
	point := func(id int, position string, age time.Duration, rest string) string {
		taken := begin.Add(-age).Format(time.RFC3339)
		return fmt.Sprintf(`{"name":".point-%d","period":%[1]d,"size":1048576,"position":%q,"time":%q,"taken":%[3]q,%s}`, id, position, taken, rest)
	}
	must(r.t, os.WriteFile(dir+"/snapshots", []byte(`{"version":2,"retention":{"keep":86400000000000,"daily":30},
		"periods":[{"id":1,"size":1048576},{"id":2,"size":1048576},{"id":3,"size":1048576}],"snapshots":[`+
		point(1, "log-000000001-hosta,0", 48*time.Hour, `"gap":"daily"`)+","+point(2, "log-000000001-hosta,4096", time.Hour, `"gap":"full-sync"`)+","+
		point(3, "log-000000002-hosta,0", 0, `"log":[`+string(segment)+"]")+"]}"), 0o600))
	r.put(schema.Retained.Of("r0", r.node).Path + " -> " + schema.TimelineState{Keep: 86400, Daily: 30, Oldest: at("-174600"), From: at("-1800"), Growing: true, Bytes: 1 << 20}.String())
}

// bisect reads the exit codes of its command as git bisect run does.
func TestBisectCommand(t *testing.T) {
	t.Parallel()
	r := newRig(t, "hostb")
	r.use("pair")
	r.makeRecoveryWindow()
	r.startDaemon("")
	r.script("test", `case $MARS_POSITION in *2-hosta,$2) exit $3;; *1-hosta,*) exit 0;; esac; test ${MARS_POSITION#*,} -le $1 || exit 127`)
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"-- $DIR/test 5960 - 0", 0, "last good: log-000000002-hosta,5960 (2026-11-23 11:40:00.000000 +0000)\nfirst bad: log-000000002-hosta,6556"},
		{"-- $DIR/test 5960 - 0", 0, "between them: a write of 512 bytes at offset 40960"},
		{"-- $DIR/test 5960 5960 125", 0, "between them: 1 skipped recovery point"},
		{"-- $DIR/test -1 - 0", 0, "between them: a gap in the recovery window (full sync)"},
		{"-- $DIR/test 5960 5960 130", 1, "exit code 130"},
		{"--to 11:40 -- $DIR/test 5960 - 0", 1, "the command succeeds at the last recovery point"},
		{"--from 11:41 -- $DIR/test 5960 - 0", 1, "the command has failed at all"},
		{"--from 11:00 -- true", 1, "which has a gap from"},
	} {
		res := r.run(strings.Fields("bisect r0 " + c.args)...)
		if res.code != c.code || !strings.Contains(res.out+res.err, c.says) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", c.args, res.code, c.code, c.says, res.out, res.err)
		}
	}
}
