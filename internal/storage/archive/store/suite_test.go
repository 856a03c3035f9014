package store_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"mars/internal/storage/archive/store"
	"mars/internal/storage/archive/store/storetest"
	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/realnode/seaweed"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) {
	minio.DefaultRetryUnit = time.Millisecond
	for _, variable := range os.Environ() { // the providers of minio-go read them
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func open(t *testing.T, target string, c store.Credentials) store.Store {
	s, err := store.Open(target, c, vfs.OS, time.Now)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

func server(t *testing.T, how storetest.Behaviour) *storetest.Server {
	s := storetest.NewServer(t)
	s.Set(func(b *storetest.Behaviour) { *b = how })
	return s
}

func selected(t *testing.T, s store.Store, q store.Query) []store.Object {
	t.Helper()
	list, _, err := s.Select(t.Context(), q)
	must(t, err)
	return list
}

func wantData(t *testing.T, s store.Store, o store.Object, off int64, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	must(t, s.Read(t.Context(), o, got, off))
	if !bytes.Equal(got, want) {
		t.Fatalf("%s has other bytes at %d", o.Name, off)
	}
}

// suite checks the contract of Store on an empty target.
func suite(t *testing.T, s store.Store) {
	ctx, data := t.Context(), make([]byte, 600_000)
	rand.NewChaCha8([32]byte{}).Read(data)
	wantError(t, s.Check(ctx), store.ErrNoArchive)
	must(t, s.Create(ctx))
	id, err := s.Bind(ctx, nil)
	must(t, errors.Join(err, s.Create(ctx)))
	if again, err := s.Bind(ctx, []string{"other", id}); again != id || err != nil {
		t.Fatalf("the identity %q became %q, %v", id, again, err)
	}
	for i, name := range strings.Fields("r/a/1 r/a/2 r/a/21 r/a/3 r/b/1 r/c s/a/b/c/1") {
		must(t, s.Put(ctx, name, data[i:], time.Time{}))
	}
	if dirs, err := s.Dirs(ctx); !slices.Equal(dirs, []string{"r", "s"}) {
		t.Errorf("directories %q, %v", dirs, err)
	}
	for q, want := range map[store.Query]string{
		{Prefix: "r/"}:                              "r/a/1 r/a/2 r/a/21 r/a/3 r/b/1 r/c",
		{Prefix: "r/a/2"}:                           "r/a/2 r/a/21",
		{Prefix: "r/", After: "r/a/21"}:             "r/a/3 r/b/1 r/c",
		{Prefix: "r/a/", After: "r/a/11", Limit: 2}: "r/a/2 r/a/21",
		{Prefix: "r/", Shallow: true}:               "r/a/ r/b/ r/c",
		{Prefix: "r/", Shallow: true, Limit: 1}:     "r/a/",
		{Prefix: "none/"}:                           "",
	} {
		if got := strings.Join(lists.Map(selected(t, s, q), func(o store.Object) string { return o.Name }), " "); got != want {
			t.Errorf("%+v: %q, want %q", q, got, want)
		}
	}
	list, now, err := s.List(ctx, "r")
	must(t, err)
	for i, o := range list {
		if o.Size != int64(len(data)-i) || now.Sub(o.Stored).Abs() > time.Hour || o.AtRisk() != nil {
			t.Errorf("listed at %v: %+v", now, o)
		}
		if i%2 == 1 {
			o = store.Object{Name: o.Name, Size: o.Size}
		}
		wantData(t, s, o, 0, data[i:])
		wantData(t, s, o, 1000, data[i+1000:][:10])
		wantError(t, s.Read(ctx, o, make([]byte, 2), o.Size-1), store.ErrUnreadable)
		must(t, errors.Join(s.Delete(ctx, o), s.Delete(ctx, o)))
		wantError(t, s.Read(ctx, o, make([]byte, 1), 0), fs.ErrNotExist)
	}
	if left := lists.Filter(selected(t, s, store.Query{Prefix: "r/"}), func(o store.Object) bool { return !o.Deleted }); left != nil {
		t.Errorf("after the deletion: %+v", left)
	}
}

// versionSuite checks a bucket with versions. expire puts a delete marker on a name.
func versionSuite(t *testing.T, s store.Store, expire func(name string)) {
	for _, text := range []string{"bad", "right"} {
		must(t, s.Put(t.Context(), "v/a/1", []byte(text), time.Time{}))
	}
	for _, risk := range []error{nil, store.ErrDeleted} {
		o := selected(t, s, store.Query{Prefix: "v/"})[0]
		wantError(t, o.AtRisk(), risk)
		wantData(t, s, o, 0, []byte("bad"))
		others := store.OtherVersions(t.Context(), s, o)
		if len(others) != 1 || others[0].Size != 5 {
			t.Fatalf("other versions: %+v", others)
		}
		wantData(t, s, others[0], 0, []byte("right"))
		expire(o.Name)
	}
	wantData(t, s, store.Object{Name: "v/a/1"}, 0, []byte("bad"))
}

func TestSuite(t *testing.T) {
	t.Run("directory", func(t *testing.T) { suite(t, open(t, t.TempDir()+"/new", store.Credentials{})) })
	for _, dialect := range []storetest.Dialect{"", storetest.Tenant, storetest.Google, storetest.FourRights, storetest.ListRight, storetest.Unversioned} {
		t.Run("bucket-"+string(dialect), func(t *testing.T) {
			t.Parallel()
			suite(t, server(t, storetest.Behaviour{Dialect: dialect}).Open(t))
			s := server(t, storetest.Behaviour{Dialect: dialect, Versions: true, Page: 2})
			suite(t, s.Open(t))
			if dialect == "" || dialect == storetest.Tenant {
				versionSuite(t, s.Open(t), s.Expire)
			}
		})
		t.Run("faltering-"+string(dialect), func(t *testing.T) {
			t.Parallel()
			s := server(t, storetest.Behaviour{Dialect: dialect, Versions: true, Page: 2, FailEvery: 3})
			suite(t, store.Retrying(s.Open(t), store.RetryLimit, func(string) {}))
		})
	}
}

func TestSuiteOnSeaweedFS(t *testing.T) {
	testutil.Long(t)
	if os.Geteuid() != 0 {
		testutil.Skip(t, "needs root")
	}
	srv := seaweed.Start(t, testutil.Loopback(), t.TempDir(), false)
	c := store.Credentials{Endpoint: "http://" + srv.Address, ID: seaweed.ID, Secret: seaweed.Secret}
	t.Run("names", func(t *testing.T) { suite(t, open(t, "s3://backups/mars", c)) })
	must(t, srv.Client.MakeBucket(t.Context(), "versions", minio.MakeBucketOptions{ObjectLocking: true}))
	s := open(t, "s3://versions", c)
	suite(t, s)
	versionSuite(t, s, func(name string) {
		must(t, srv.Client.RemoveObject(t.Context(), "versions", name, minio.RemoveObjectOptions{}))
	})
}

func TestRefusalsOfBucket(t *testing.T) {
	ctx, srv := t.Context(), storetest.NewServer(t)
	s := srv.Open(t)
	must(t, s.Put(ctx, "r/a/1", []byte("x"), time.Time{}))
	srv.Freeze("r/a/1")
	o := selected(t, s, store.Query{})[0]
	wantError(t, o.AtRisk(), store.ErrCold)
	wantError(t, s.Read(ctx, o, make([]byte, 1), 0), store.ErrUnreadable)

	id, _ := s.Bind(ctx, nil)
	srv.Expire("r/a/1")
	_, err := s.Bind(ctx, []string{"another server"})
	wantError(t, err, store.ErrNoArchive)
	_, err = s.Bind(ctx, []string{id})
	must(t, err) // a lifecycle rule has emptied the bucket

	srv.Set(func(b *storetest.Behaviour) { b.Full = true })
	wantError(t, s.Put(ctx, "r/a/2", nil, time.Time{}), store.ErrFull)
	srv.Set(func(b *storetest.Behaviour) {
		b.Refuse = func(*http.Request) (int, string) { return 400, "InvalidRequest" }
	})
	for _, until := range []time.Time{{}, time.Now()} {
		if err := s.Put(ctx, "r/a/2", nil, until); !store.IsRefusal(err) || strings.Contains(err.Error(), "--lock") == until.IsZero() {
			t.Errorf("locked until %v: %v", until, err)
		}
	}
}
