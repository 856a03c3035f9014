package admin_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/cluster/admin"
	"mars/internal/format/schema"
)

// TestAdmission: each operation on the rights of a node writes its link.
func TestAdmission(t *testing.T) {
	n, ctx, o := primaryNode(t), t.Context(), admin.Options{}
	tree := n.start(t)
	wantLink := func(err error, path, part string) {
		t.Helper()
		if got, _ := os.Readlink(filepath.Join(n.root, path)); err != nil || !strings.Contains(got, part) {
			t.Errorf("%s is %q, want %q in it: %v", path, got, part, err)
		}
	}
	token, err := n.Invite(ctx, "hostb", admin.InviteOptions{Backup: true, Resources: []string{"r0"}})
	wantLink(err, schema.Invited.Of("hosta", "hostb").Path, `"r0"`)
	if key := schema.Key.Of("hosta").Get(tree).Key; !strings.HasSuffix(token, key) || strings.Contains(token, " ") {
		t.Errorf("the token is %q, and the key of the member %q", token, key)
	}
	wantLink(errorOf(n.RequireToken(ctx, true, o)), schema.TokenRequired.Path, "1")

	err = errors.Join(tree.Set(schema.Address.Of("hostb").To("127.0.0.1:1")), tree.Set(schema.Backup.Of("hostb").To(nil)))
	if err != nil {
		t.Fatal(err)
	}
	key := strings.Repeat("a", 52)
	wantLink(errorOf(n.SetKey(ctx, "hostb", key, o)), schema.Key.Of("hostb").Path, key)
	wantLink(errorOf(n.SetBackup(ctx, "hostb", []string{"r0"}, o)), schema.Backup.Of("hostb").Path, "r0")
	wantLink(errorOf(n.RevokeKey(ctx, "hostb", o)), schema.Key.Of("hostb").Path, "revoked")
	if _, err := n.SetProtection(ctx, "r0", true, o); err == nil {
		t.Error("a primary without retention is protected")
	}
}
