package store_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mars/internal/storage/archive/store"
	"mars/internal/storage/archive/store/storetest"
)

// env returns an environment of NAME=VALUE words.
func env(words string) func(string) string {
	return func(name string) string {
		for word := range strings.FieldsSeq(words) {
			if value, ok := strings.CutPrefix(word, name+"="); ok {
				return value
			}
		}
		return ""
	}
}

func write(t *testing.T, path, text string) string {
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func fromFile(t *testing.T, text string) store.Credentials {
	c, err := store.FromFile(write(t, t.TempDir()+"/s3", text), []byte(text), env(""))
	must(t, err)
	return c
}

func keys(id string) string {
	return "\nAWS_ACCESS_KEY_ID=" + id + "\nAWS_SECRET_ACCESS_KEY=hunter2#=\n"
}

// TestCredentials makes no request.
func TestCredentials(t *testing.T) {
	home := t.TempDir()
	write(t, home+"/.aws/credentials", "[default]"+keys("d")+"[p]"+keys("p"))
	write(t, home+"/.aws/config", "[default]\ns3 =\n  endpoint_url = nested\nregion = r\n[profile p]\nservices = x\n[services x]\ns3 =\n  endpoint_url = service\n")
	for _, c := range []struct{ file, env, want string }{ // the ID, the endpoint and the region; "": an error
		{keys("id") + "AWS_ENDPOINT_URL=h", "AWS_ENDPOINT_URL=other AWS_REGION=other", "id h"},
		{"\ufeff# S3\r\nexport AWS_ACCESS_KEY_ID=\"id\" # note\r\nexport AWS_SECRET_ACCESS_KEY='hunter2#='\r\nAWS_ENDPOINT_URL_S3=h\r\n", "", "id h"},
		{"[any]\naws_access_key_id = id\naws_secret_access_key = hunter2#=\nendpoint = h\noutput = json\n", "", "id h"},
		{keys("AKIA1"), "AWS_ENDPOINT_URL=h AWS_REGION=r", "AKIA1 h r"},
		{keys("AKIA1"), "HOME=" + home, "AKIA1 nested r"},
		{keys("AKIA1"), "", "AKIA1"},
		{"", keys("AKIA1") + "HOME=/dev/null", "AKIA1"},
		{"[default]" + keys("AKIA1") + "[s3]\nendpoint_url = h", "", "AKIA1 h"},
		{"[profile p]" + keys("p") + "services = x\n[services x]\ns3 =\n  endpoint_url = h", "", "p h"},
		{"[default]" + keys("AKIA1") + "[b]\ncredential_process = x y\nendpoint_url = h", "", "AKIA1"},
		{"[a]" + keys("a") + "[b]" + keys("b"), "AWS_PROFILE=b AWS_ENDPOINT=h", "b h"},
		{"", "HOME=" + home, "d nested r"},
		{"", "AWS_PROFILE=p HOME=" + home, "p service"},
		{"", "AWS_PROFILE=q HOME=" + home, ""},
		{"", keys("id") + "AWS_ENDPIONT_URL=h", ""},
		{"", keys("AKIA1") + "S3_ENDPOINT=http://h", ""},
		{keys("AKIA1") + "AWS_ENDPIONT_URL=http://h", "", ""},
		{"", "AWS_WEB_IDENTITY_TOKEN_FILE=/token AWS_ROLE_ARN=arn:minio:iam:::role/x", ""},
		{"", "AWS_ENDPOINT_URL=h AWS_EC2_METADATA_SERVICE_ENDPOINT=h", ""},
		{"# empty", keys("AKIA1"), ""},
		{"hunter2", "", ""},
		{"AWS_ACCESS_KEY_ID=hunter2", "", ""},
	} {
		got, err := store.FromVariables(env(c.env))
		if c.file != "" {
			got, err = store.FromFile("/dev/stdin", []byte(c.file), env(c.env))
		}
		if (err != nil && (c.want != "" || strings.Contains(err.Error(), "hunter2"))) ||
			(err == nil && (strings.TrimSpace(got.ID+" "+got.Endpoint+" "+got.Region) != c.want || got.Secret != "hunter2#=")) {
			t.Errorf("%q: %+v, %v", c, got, err)
		}
	}
}

// wantKey checks that a client signs with an ID.
func wantKey(t *testing.T, srv *storetest.Server, s store.Store, id string) {
	t.Helper()
	srv.Set(func(b *storetest.Behaviour) {
		b.Refuse = func(r *http.Request) (int, string) {
			if !strings.Contains(r.Header.Get("Authorization"), "Credential="+id+"/") {
				return http.StatusBadRequest, "ExpiredToken"
			}
			return 0, ""
		}
	})
	must(t, s.Create(t.Context()))
}

func TestRenewedKeys(t *testing.T) {
	srv := storetest.NewServer(t)
	endpoint := "AWS_ENDPOINT_URL=" + srv.Credentials().Endpoint
	c := fromFile(t, endpoint+keys("old"))
	s := open(t, storetest.Target, c)
	wantKey(t, srv, s, "old")
	for _, text := range []string{endpoint + keys("new"), "", "AWS_ACCESS_KEY_ID=half", endpoint + "0" + keys("other")} {
		write(t, c.Origin.File, text)
		wantKey(t, srv, s, "new")
	}
}

// Each issuer gives keys that have expired already, so the client has to ask again.
func TestIssuers(t *testing.T) {
	const expired, document = "2020-01-01T00:00:00Z", `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Expiration":%q}`
	var id atomic.Value
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.FormValue("WebIdentityToken") != "":
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>`+
				`<Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>`+
				`</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, r.FormValue("WebIdentityToken"), expired)
		case strings.HasSuffix(r.URL.Path, "/role"):
			fmt.Fprintf(w, document, id.Load(), expired)
		default:
			fmt.Fprint(w, "role")
		}
	}))
	defer issuer.Close()
	srv, dir := storetest.NewServer(t), t.TempDir()
	for _, source := range []string{
		"web_identity_token_file = " + dir + "/token\nendpoint_url_sts = " + issuer.URL,
		"credential_source = Ec2InstanceMetadata\nec2_metadata_service_endpoint = " + issuer.URL,
		"credential_process = cat " + dir + "/keys",
	} {
		c := fromFile(t, "[profile p]\nendpoint_url = "+srv.Credentials().Endpoint+"\n"+source)
		if c.Endpoint != srv.Credentials().Endpoint || (c.Issuer.Endpoint != issuer.URL && c.Issuer.Kind != "credential_process") {
			t.Fatalf("the requests would not go to the mocks: %+v", c)
		}
		s := open(t, storetest.Target, c)
		for _, next := range []string{"first", "second"} {
			id.Store(next)
			write(t, dir+"/token", next+"\n")
			write(t, dir+"/keys", fmt.Sprintf(document, next, expired))
			wantKey(t, srv, s, next)
		}
		if _, err := c.Adopt(dir); err == nil {
			t.Errorf("another node can choose %q", source)
		}
		sent := c
		sent.Issuer.TokenFile = dir + "/other"
		if own, err := sent.Adopt(filepath.Dir(c.Origin.File)); own != c {
			t.Errorf("adopted %+v, %v; want %+v", own, err, c)
		}
	}
}

func TestAuthorityAndHeaders(t *testing.T) {
	srv := httptest.NewUnstartedServer(server(t, storetest.Behaviour{Refuse: func(r *http.Request) (int, string) {
		if r.Method == http.MethodPut && r.Header.Get("X-Amz-Storage-Class")+r.Header.Get("X-Amz-Server-Side-Encryption") != "STANDARD_IAaws:kms" {
			return http.StatusForbidden, "AccessDenied"
		}
		return 0, ""
	}}))
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	srv.StartTLS()
	defer srv.Close()
	put := func(more string) error {
		c := fromFile(t, "AWS_ENDPOINT_URL="+srv.URL+keys("id")+"AWS_STORAGE_CLASS=standard_ia\nAWS_SSE=aws:kms\n"+more)
		return open(t, storetest.Target, c).Put(t.Context(), "r/c/o", nil, time.Time{})
	}
	if err := put(""); err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") || store.IsTemporary(err) {
		t.Errorf("with an unknown authority: %v", err)
	}
	must(t, put("AWS_CA_BUNDLE="+write(t, t.TempDir()+"/ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})))))
}
