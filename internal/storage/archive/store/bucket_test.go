package store

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestErrorNamesProxy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	s, err := openBucket("s3://backups/mars", Credentials{Endpoint: server.URL, Region: "local", ID: "id", Secret: "key"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	address := server.Listener.Addr().String()
	s.(*bucket).transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: address, User: url.UserPassword("user", "hidden")})
	err = s.Check(t.Context())
	if !IsRefusal(err) || !strings.Contains(err.Error(), "through the proxy "+address) || strings.Contains(err.Error(), "hidden") {
		t.Error(err)
	}
}
