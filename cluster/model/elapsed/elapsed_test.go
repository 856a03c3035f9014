package elapsed

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

const day = 24 * time.Hour

func testFile(t *testing.T) File {
	return File{FS: vfs.OS, Path: filepath.Join(t.TempDir(), "local-a", fileName), Now: time.Now}
}

func position(seq int, host string, offset int64) logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: seq, Host: host}, Offset: offset}
}

// near reports whether an age is as precise as the package guarantees.
func near(got, want time.Duration) bool { return (got - want).Abs() <= max(resolution, want/precision) }

// Links keep their real age whatever happens to the clock, also for a process that reads the file.
func TestLinkAges(t *testing.T) {
	for name, offsets := range map[string]map[int]time.Duration{ // the error of the clock from a second on
		"right":              {},
		"ahead for a moment": {100: day, 103: 0},
		"ahead":              {100: day},
		"behind":             {100: -day},
		"caught up":          {100: 2 * time.Minute, 103: 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var off time.Duration
				clock := symlinktree.NewClock(func() time.Time { return time.Now().Add(off) })
				file := testFile(t)
				links := OpenLinks(file)
				var stamps []symlinktree.Stamp
				const seconds = 600
				for i := range seconds {
					if d, ok := offsets[i]; ok {
						off = d
					}
					stamps = append(stamps, clock.Now())
					if i == seconds-1 {
						links.saved = time.Time{}
					}
					if err := links.Note(clock.Now()); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				read, now := OpenLinks(file), clock.Now()
				for i, s := range stamps {
					if got, want := read.Age(s, now), time.Duration(seconds-i)*time.Second; !near(got, want) {
						t.Fatalf("a link of %v ago has the age %v", want, got)
					}
				}
				if s := read.Before(time.Minute, now); s < stamps[seconds-63] || s > stamps[seconds-57] {
					t.Errorf("the stamp of a minute ago is %v, want about %v", s, stamps[seconds-60])
				}
				if name == "right" && len(read.spans) > 2 {
					t.Errorf("a clock that is right needs %d spans", len(read.spans))
				}
			})
		})
	}
}

// The limits contain the real age of each record and are close to it, idle time is no part of it, and the notes stay small.
func TestRecordAges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := OpenLog(testFile(t))
		log.Note(position(1, "a", 0), Unknown)
		var written []time.Time
		for i := range int64(10000) {
			time.Sleep(time.Second)
			if i%4000 == 0 {
				time.Sleep(time.Hour)
			}
			written = append(written, time.Now())
			log.Note(position(1, "a", i+1), time.Second)
		}
		for i, at := range written {
			least, most, _ := log.Age(position(1, "a", int64(i)))
			if age := time.Since(at); least > max(age, 1) || most < age || !near(least, age) || !near(most, age) {
				t.Fatalf("a record of %v ago is between %v and %v old", age, least, most)
			}
		}
		if len(log.spans) > 700 {
			t.Errorf("%d spans", len(log.spans))
		}
		log.Forget(position(1, "a", 10000))
		if len(log.spans) > 2 {
			t.Errorf("%d spans although all members have everything", len(log.spans))
		}
	})
}

// The notes also stay small if the log grows while its writer is not heard.
func TestSilentWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := OpenLog(testFile(t))
		for i := range int64(5000) {
			log.Note(position(1, "a", i+1), Unknown)
			time.Sleep(100 * time.Millisecond)
		}
		if least, _, _ := log.Age(position(1, "a", 2000)); len(log.spans) > 700 || !near(least, 300*time.Second) {
			t.Errorf("%d spans; a record of 300 s ago is at least %v old", len(log.spans), least)
		}
	})
}

// The records of another branch do not inherit the age of those that had their position.
func TestOtherBranch(t *testing.T) {
	for newest := 2; newest <= 4; newest++ { // log of the new branch when this node learns of it
		synctest.Test(t, func(t *testing.T) {
			log := OpenLog(testFile(t))
			log.Follow([]logfile.Name{{Seq: 1, Host: "a"}, {Seq: 2, Host: "a"}, {Seq: 3, Host: "a"}})
			log.Note(position(3, "a", 900), Unknown)
			time.Sleep(time.Hour)
			log.Follow([]logfile.Name{{Seq: 1, Host: "a"}, {Seq: 2, Host: "b"}, {Seq: 3, Host: "b"}, {Seq: 4, Host: "b"}}[:newest])
			log.Note(position(newest, "b", 1000), time.Second)
			if least, _, _ := log.Age(position(2, "b", 0)); least > time.Second {
				t.Errorf("up to log %d: a record of the new branch is %v old", newest, least)
			}
			if least, _, _ := log.Age(position(1, "a", 0)); least != time.Hour {
				t.Errorf("up to log %d: a record before the fork is %v old, want an hour", newest, least)
			}
		})
	}
}

// After a restart the wall clock changes no age. After a reboot it changes only the greatest age.
func TestRestart(t *testing.T) {
	then := instant{[36]byte{1}, time.Hour, time.Unix(1e9, 0)}
	data := timeline{{progress{1, 1}, then.uptime - 11*time.Second, then.uptime - 10*time.Second}}.encode(then)
	for _, c := range []struct {
		boot                      byte
		uptime, wall, least, most time.Duration
	}{
		{1, time.Hour + time.Minute, day, 70 * time.Second, 71 * time.Second},
		{1, time.Hour + time.Minute, -day, 70 * time.Second, 71 * time.Second},
		{2, time.Minute, day, 70 * time.Second, day + 11*time.Second},
		{2, time.Minute, -day, 70 * time.Second, 71 * time.Second},
	} {
		spans, _ := decode(data, instant{[36]byte{c.boot}, c.uptime, then.wall.Add(c.wall)})
		if least, most := spans[0].ages(c.uptime); least != c.least || most != c.most {
			t.Errorf("%+v: between %v and %v", c, least, most)
		}
	}
}

// A file that is truncated or has a wrong byte counts as missing. Bytes of an older, longer file do no harm.
func TestDamagedFile(t *testing.T) {
	file := testFile(t)
	log := OpenLog(file)
	log.Note(position(1, "a", 1), Unknown)
	if _, err := log.Save(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(file.Path)
	if err != nil {
		t.Fatal(err)
	}
	usable := func(b []byte) bool { spans, _ := decode(b, present(time.Now())); return spans != nil }
	if !usable(append(data, "more"...)) {
		t.Error("a sound file is not used")
	}
	for i := range data {
		data[i] ^= 0x80
		wrong := usable(data)
		data[i] ^= 0x80
		if wrong || usable(data[:i]) {
			t.Errorf("damage at byte %d is not noticed", i)
		}
	}
}
