package main

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/format/schema"
)

// fakeAPI has one Secret with a version.
type fakeAPI struct {
	secret       kube.Secret
	ready        []kube.Host
	meanwhile    func() // runs once, between the read and the update of the Secret
	down, cutOff error  // of a read; and of an update, after it has taken effect
}

func (f *fakeAPI) Secret(context.Context, string) (kube.Secret, error) {
	s := f.secret
	s.Data = maps.Clone(s.Data)
	return s, f.down
}

func (f *fakeAPI) UpdateSecret(_ context.Context, s kube.Secret) error {
	if run := f.meanwhile; run != nil {
		f.meanwhile = nil
		run()
	}
	if s.Metadata != f.secret.Metadata {
		return errors.New("conflict")
	}
	s.Metadata.Version += "+"
	f.secret = s
	return f.cutOff
}

func (f *fakeAPI) ReadyHosts(context.Context, string) ([]kube.Host, error) {
	return slices.Clone(f.ready), nil
}

func newNode(t *testing.T, api bootstrapAPI, name string) *bootstrapNode {
	file := filepath.Join(t.TempDir(), "secret")
	return &bootstrapNode{
		Host: kube.Host{Name: name, Address: "127.0.0.1"}, SecretFile: file, API: api, Log: slog.New(slog.DiscardHandler),
		Admin: admin.New(admin.Config{Root: t.TempDir(), Node: kube.MarsName(name), SecretFile: file}),
	}
}

// attempt checks what one attempt does: "creates", "joins" or "waits".
func attempt(t *testing.T, n *bootstrapNode, want string) {
	t.Helper()
	got, err := "joins", n.createOrJoin(t.Context())
	if st, _ := n.Admin.NodeStatus(t.Context()); st.Joined {
		got = "creates"
	} else if err != nil {
		got = "waits"
	}
	if got != want {
		t.Fatalf("%s %s (%v), want: %s", n.Name, got, err, want)
	}
}

func TestOneFounder(t *testing.T) {
	api := new(fakeAPI)
	a, b := newNode(t, api, "a.test"), newNode(t, api, "b.test")
	api.meanwhile, api.cutOff = func() { attempt(t, a, "waits") }, errors.New("no answer")
	attempt(t, b, "waits")
	api.cutOff = nil
	attempt(t, b, "waits")
	attempt(t, a, "creates")
	api.ready = []kube.Host{a.Host}
	attempt(t, b, "joins")
	attempt(t, b, "joins")
	if own, err := b.ownSecret(); err != nil || own.Hex() != string(api.secret.Data[keySecret]) {
		t.Errorf("b lacks the secret of the cluster: %v", err)
	}

	withoutTree := newNode(t, api, a.Name)
	withoutTree.SecretFile = a.SecretFile
	attempt(t, withoutTree, "waits")

	reinstalled := newNode(t, api, a.Name)
	attempt(t, reinstalled, "waits")
	api.ready = []kube.Host{b.Host}
	attempt(t, reinstalled, "joins")
	if len(api.secret.Data[keyFounder]) > 0 {
		t.Error("the reinstalled node passes for the founder")
	}
}

func TestMemberStarts(t *testing.T) {
	api := new(fakeAPI)
	a := newNode(t, api, "a")
	attempt(t, a, "creates")
	secret := api.secret.Data[keySecret]
	api.secret.Data = nil
	for _, api.down = range []error{errors.New("no answer"), nil} {
		if err := a.Enter(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(api.secret.Data[keySecret], secret) {
		t.Error("the member has not filled the empty Secret")
	}
	attempt(t, newNode(t, api, "b"), "waits")
}

func TestClusterAdmitsBySecret(t *testing.T) {
	a, root := newNode(t, new(fakeAPI), "a"), t.TempDir()
	a.Admin = admin.New(admin.Config{Root: root, Node: a.Name, SecretFile: a.SecretFile})
	link := filepath.Join(root, schema.TokenRequired.Path)
	start := func(situation, want string) {
		t.Helper()
		if err := a.Enter(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := os.Readlink(link); got != want {
			t.Fatalf("%s: token-required is %q, want %q: %v", situation, got, want, err)
		}
	}
	start("a new cluster", "0")
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	start("a cluster without the setting", "0")
	if err := errors.Join(os.Remove(link), os.Symlink("1", link)); err != nil {
		t.Fatal(err)
	}
	start("an administrator requires tokens", "1")
}

func TestWriteSettings(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"marsd.conf", "b.test.conf"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for node, want := range map[string]string{"a.test": "node = a_test\nmarsd.conf", "b.test": "node = b_test\nb.test.conf"} {
		err := newNode(t, nil, node).WriteSettings(dir, dir+"/out")
		if got, _ := os.ReadFile(dir + "/out"); err != nil || !strings.HasSuffix(string(got), want) {
			t.Errorf("%s: %q, %v", node, got, err)
		}
	}
}
