package store

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
)

func TestParseTarget(t *testing.T) {
	for typed, want := range map[string]string{
		"/backup/": "/backup", "file:///my backup": "/my backup", "S3://b//p/": "s3://b/p", "s3://b": "s3://b",
		"": "", "s3://": "", "s3://id:hunter2@b": "", "https://host/b": "", "s3:/b": "", "host:/dir": "", "/a\nb": "", "/" + strings.Repeat("x", 300): "",
	} {
		if got, err := ParseTarget(typed); got != want || (err == nil) != (want != "") || (err != nil && strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%q: %q, %v; want %q", typed, got, err, want)
		}
	}
}

// A mount that hangs delays neither the end of marsd nor the report of the problem.
func TestHangingDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, repaired := crashfs.New(1), make(chan struct{})
		defer close(repaired)
		s, _ := Open("/a/b", Credentials{}, fsys, time.Now)
		if err := s.Put(t.Context(), "r/c/o", nil, time.Time{}); !errors.Is(err, ErrNoArchive) || s.Create(t.Context()) != nil {
			t.Fatalf("without the marker: %v", err)
		}
		fsys.Inject(crashfs.Fault{Ops: crashfs.OpOpen, Delay: func(crashfs.Op) { <-repaired }})
		for _, limit := range []time.Duration{time.Second, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			if err := s.Put(ctx, "r/c/"+limit.String(), nil, time.Time{}); err == nil || time.Since(began) != min(limit, timeout) {
				t.Errorf("%v after %v", err, time.Since(began))
			}
			cancel()
		}
	})
}

// outage is a Store whose Check fails until a time.
type outage struct {
	Store
	err   error
	until time.Time
}

func (o *outage) Check(context.Context) error {
	if time.Now().Before(o.until) {
		return o.err
	}
	return nil
}

func TestRetrying(t *testing.T) {
	for _, c := range []struct {
		err          error
		answered     bool
		lasts, takes time.Duration
	}{
		{serverError{"SlowDown", 503}, false, 4 * time.Minute, 4 * time.Minute},
		{cause(syscall.ECONNREFUSED), true, time.Hour, RetryLimit},
		{cause(syscall.ECONNREFUSED), false, time.Hour, briefRetry},
		{fileError(syscall.ESTALE), true, time.Minute, time.Minute},
		{serverError{"AccessDenied", 403}, true, time.Hour, 0},
		{serverError{"XMinioStorageFull", 507}, true, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, reports, began := &outage{err: c.err}, 0, time.Now()
			s := Retrying(o, RetryLimit, func(string) { reports++ })
			if c.answered {
				s.Check(t.Context())
			}
			o.until = began.Add(c.lasts)
			err := s.Check(t.Context())
			if took := time.Since(began); errors.Is(err, c.err) == (c.lasts == c.takes) || took < c.takes || took > c.takes+longestPause ||
				(reports == 0) != (c.takes == 0) || reports > 11 {
				t.Errorf("%+v: %v after %v and %d reports", c, err, took, reports)
			}
		})
	}
}

// The fault of one file is not that of the mount, and a full directory says so.
func TestFaultsOfDirectory(t *testing.T) {
	ctx, fsys := t.Context(), crashfs.New(1)
	s, _ := Open("/a/b", Credentials{}, fsys, time.Now)
	if err := errors.Join(s.Create(ctx), s.Put(ctx, "r/c/o", []byte("x"), time.Time{}), s.Put(ctx, "r/@eaDir/o", nil, time.Time{})); err != nil {
		t.Fatal(err)
	}
	list, _, err := s.List(ctx, "r")
	if len(list) != 1 {
		t.Fatal(list, err)
	}
	unmounted, _ := Open("/b", Credentials{}, fsys, time.Now)
	if err := unmounted.Read(ctx, list[0], make([]byte, 1), 0); !IsTemporary(err) || unlessMissing(err) == nil {
		t.Errorf("without the mount: %v", err)
	}
	fsys.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.EDQUOT})
	if err := s.Put(ctx, "r/c/p", []byte("x"), time.Time{}); !errors.Is(err, ErrFull) {
		t.Errorf("above the quota: %v", err)
	}
	fsys.Inject(crashfs.Fault{Ops: crashfs.OpOpen, Err: syscall.EIO})
	if err := s.Read(ctx, list[0], make([]byte, 1), 0); !errors.Is(err, ErrUnreadable) {
		t.Errorf("a damaged file: %v", err)
	}
}
