// Package storetest has an S3 server for tests. It keeps one bucket in memory, listens on loopback, and injects faults
// on request.
package storetest

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/internal/storage/archive/store"
)

// Target is the target that a Server has.
const Target = "s3://backups/" + prefix

const prefix = "mars"

// Dialect is the way in which a server handles requests about versions.
type Dialect string

// The dialects. The zero value is Amazon's, with all rights.
const (
	Tenant      Dialect = "tenant"      // Ceph adds an element to listings
	Google      Dialect = "google"      // its listing of versions has another form
	FourRights  Dialect = "four-rights" // list, get, put and delete
	ListRight   Dialect = "list-right"  // those, and the listing of versions
	Unversioned Dialect = "unversioned" // versions are not implemented
)

// Behaviour has the settings of a Server.
type Behaviour struct {
	Versions  bool // the bucket keeps versions
	Dialect   Dialect
	Page      int           // names in a page of a listing; 0: 1000
	Delay     time.Duration // of each request
	Full      bool
	FailEvery int                                           // one in so many requests is throttled, fails, or loses its answer or half of it
	Refuse    func(*http.Request) (status int, code string) // the status 0 lets a request pass
}

// Server is the server. Its methods take names relative to Target.
type Server struct {
	url      string
	mu       sync.Mutex
	how      Behaviour
	objects  map[string][]version // the newest first
	requests int
}

type version struct {
	id, class string
	data      []byte
	stored    time.Time
	marker    bool
}

// NewServer starts a server that ends with the test.
func NewServer(t testing.TB) *Server {
	s := &Server{objects: make(map[string][]version)}
	listener := httptest.NewServer(s)
	t.Cleanup(listener.Close)
	s.url = listener.URL
	return s
}

// Credentials returns the credentials for Target.
func (s *Server) Credentials() store.Credentials {
	return store.Credentials{Endpoint: s.url, ID: "test", Secret: "only-for-tests"}
}

// Open returns a new client for Target.
func (s *Server) Open(t testing.TB) store.Store {
	client, err := store.Open(Target, s.Credentials(), nil, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Set changes the behaviour.
func (s *Server) Set(change func(*Behaviour)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.how)
}

// Freeze moves an object to cold storage.
func (s *Server) Freeze(name string) {
	s.Set(func(*Behaviour) { s.objects[prefix+"/"+name][0].class = "GLACIER" })
}

// Expire deletes an object as a lifecycle rule does: with Versions, by a delete marker.
func (s *Server) Expire(name string) {
	s.Set(func(*Behaviour) { s.add(prefix+"/"+name, version{marker: true}) })
}

// Requests returns the number of requests so far.
func (s *Server) Requests() (n int) {
	s.Set(func(*Behaviour) { n = s.requests })
	return n
}

func (s *Server) add(key string, v version) {
	v.id = fmt.Sprintf("%d-%d", s.requests, len(s.objects[key]))
	v.stored = time.Now()
	if !s.how.Versions {
		v.id, s.objects[key] = "null", nil
	}
	if s.how.Versions || !v.marker {
		s.objects[key] = slices.Insert(s.objects[key], 0, v)
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// ServeHTTP carries a request out, and then applies the fault that is due.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	answer := httptest.NewRecorder()
	fault := ""
	s.mu.Lock()
	s.requests++
	if s.how.FailEvery > 0 && s.requests%s.how.FailEvery == 0 {
		fault = []string{"throttle", "cut", "fail", "lose"}[s.requests/s.how.FailEvery%4]
	}
	if fault != "throttle" {
		s.serve(answer, r, body)
	}
	delay := s.how.Delay
	s.mu.Unlock()
	time.Sleep(delay)
	switch fault {
	case "throttle":
		refuse(w, http.StatusServiceUnavailable, "SlowDown")
		return
	case "fail":
		refuse(w, http.StatusInternalServerError, "InternalError")
		return
	case "lose":
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), answer.Header())
	w.Header().Set("Content-Length", strconv.Itoa(answer.Body.Len()))
	if fault == "cut" {
		answer.Body.Truncate(answer.Body.Len() / 2)
	}
	w.WriteHeader(answer.Code)
	_, _ = answer.Body.WriteTo(w) // the client can be gone
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	if s.how.Refuse != nil {
		if status, code := s.how.Refuse(r); status != 0 {
			refuse(w, status, code)
			return
		}
	}
	q := r.URL.Query()
	key := strings.TrimPrefix(r.URL.Path, "/backups/")
	dialect := s.how.Dialect
	hasFewRights := dialect == FourRights || dialect == ListRight
	needsMoreRights := q.Has("versionId") || q.Has("location")
	switch {
	case dialect == FourRights && q.Has("versions"), hasFewRights && needsMoreRights:
		refuse(w, http.StatusForbidden, "AccessDenied")
	case dialect == Unversioned && q.Has("versions"):
		refuse(w, http.StatusNotImplemented, "NotImplemented")
	case dialect == Google && q.Has("versions"):
		fmt.Fprint(w, "<ListBucketResult><Marker/></ListBucketResult>")
	case q.Has("location"):
		fmt.Fprint(w, "<LocationConstraint/>")
	case q.Has("retention") || r.Header.Get("X-Amz-Object-Lock-Mode") != "":
		refuse(w, http.StatusBadRequest, "InvalidRequest")
	case key == "":
		s.list(w, q)
	default:
		s.serveObject(w, r, key, body)
	}
}

// serveObject stores, deletes or sends an object.
func (s *Server) serveObject(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	q := r.URL.Query()
	chosen := func(v version) bool { return !q.Has("versionId") || v.id == q.Get("versionId") }
	switch i := slices.IndexFunc(s.objects[key], chosen); {
	case r.Method == http.MethodPut && s.how.Full:
		refuse(w, http.StatusForbidden, "QuotaExceeded")
	case r.Method == http.MethodPut:
		s.add(key, version{data: body})
	case r.Method == http.MethodDelete && q.Has("versionId"):
		s.objects[key] = slices.DeleteFunc(s.objects[key], chosen)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodDelete:
		s.add(key, version{marker: true})
		w.WriteHeader(http.StatusNoContent)
	case i < 0 || s.objects[key][i].marker:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	case s.objects[key][i].class != "":
		refuse(w, http.StatusForbidden, "InvalidObjectState")
	default:
		http.ServeContent(w, r, "", s.objects[key][i].stored, bytes.NewReader(s.objects[key][i].data))
	}
}

// keys returns the sorted names and directories of all further pages of a listing.
func (s *Server) keys(q url.Values) []string {
	found, after := make(map[string]bool), max(q.Get("key-marker"), q.Get("start-after"), q.Get("continuation-token"))
	for key, versions := range s.objects {
		rest, ok := strings.CutPrefix(key, q.Get("prefix"))
		if dir, _, deeper := strings.Cut(rest, "/"); deeper && q.Get("delimiter") != "" {
			key = q.Get("prefix") + dir + "/"
		}
		visible := len(versions) > 0 && (q.Has("versions") || !versions[0].marker)
		if ok && key > after && visible {
			found[key] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func (s *Server) list(w io.Writer, q url.Values) {
	root := "ListBucketResult"
	next := "NextContinuationToken"
	entry := "Contents"
	if q.Has("versions") {
		root = "ListVersionsResult"
		next = "NextKeyMarker"
		entry = "Version"
	}
	fmt.Fprintf(w, "<%s>", root)
	if s.how.Dialect == Tenant {
		fmt.Fprint(w, "<Tenant>site</Tenant>")
	}
	keys := s.keys(q)
	asked, _ := strconv.Atoi(q.Get("max-keys"))
	if page := min(cmp.Or(asked, 1000), cmp.Or(s.how.Page, 1000)); len(keys) > page {
		keys = keys[:page]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><%s>%s</%[1]s>", next, keys[page-1])
	}
	for _, key := range keys {
		if strings.HasSuffix(key, "/") {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", key)
		}
		for i, v := range s.objects[key] {
			tag, more := entry, ""
			if v.marker {
				tag = "DeleteMarker"
			}
			if q.Has("versions") {
				more = fmt.Sprintf("<VersionId>%s</VersionId><IsLatest>%t</IsLatest>", v.id, i == 0)
			} else if i > 0 {
				break
			}
			fmt.Fprintf(w, "<%s><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified><StorageClass>%s</StorageClass>%s</%[1]s>",
				tag, key, len(v.data), v.stored.UTC().Format(time.RFC3339Nano), cmp.Or(v.class, "STANDARD"), more)
		}
	}
	fmt.Fprintf(w, "</%s>", root)
}
