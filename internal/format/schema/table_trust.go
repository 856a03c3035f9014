package schema

import (
	"encoding/json"
	"strings"

	"mars/internal/format/value"
)

// The keys and rights of nodes.
var (
	Key = ofHost("todo-global/key-H", nodeKey, marsdAnd("set-key, leave-cluster"), Ours|MergedFirst,
		"the public key of H. marsd pins it when H joins, or first runs this release")
	Backup = ofHost("todo-global/backup-H", list, marsdAnd("set-backup"), Ours,
		"H is a backup node, and may store replicas of these resources")
	TokenRequired = single("todo-global/token-required", onOff, by("set-admission, setup, set-key, leave-cluster"), Ours,
		"a node joins only with an invitation; the cluster secret alone admits no new node")
	LinkOrder = ofMember("resource-R/todo-H/links", linkValues,
		by("invalidate, fake-sync and set-replay with --host, add-volume --from-resource"), Ours,
		"H sets these links of its own, with the stamp of this link. It takes only a disk that it has named itself")
	KeyFile   = ofHost("local-H/key", file, marsd, 0, "the private key of H, if marsd gets the cluster secret from its environment")
	ProofFile = ofHost("local-H/proofs", file, marsd, 0,
		"the signatures with which H passes the links of other nodes on ([WIRE-PROTOCOL](WIRE-PROTOCOL.md#signatures))")
)

// Invitations. They are not replicated, so only the node that has made an invitation redeems it.
var (
	Invited = ofHostKey("local-H/invitation-P", invitation, marsdAnd("invite"), 0,
		"the node P may join with a token. marsd adds the key of P when P redeems the token")
	RedeemRequest = ofHost("local-H/redeem", probe, by("join-cluster --token"), Request,
		"present the token to this node of a cluster")
	RedeemAnswer = ofHost("local-H/redeemed", text, marsd, 0, "the answer: `OK`, or why the token was refused")
)

// What a member does not leave to other nodes.
var (
	Protect = ofMember("resource-R/local-H/protected", onOff, by("set-protection"), 0,
		"no request of another node deletes the recovery window or a snapshot of R on H")
	Protected = ofMember("resource-R/actual-H/protected", boolean, marsd, Ours, "H protects its recovery window of R")
	LastCopy  = ofMember("resource-R/local-H/last-copy", boolean, marsdAnd("set-protection"), EndsWithMember,
		"another node has deleted R. H ignores the links of a new resource of that name while it protects its recovery window")
	Removed = ofMember("resource-R/local-H/removed", stamp, marsd, EndsWithMember,
		"another node has deleted the link `data-H` with this stamp. H keeps that link while it protects its recovery window")
	LastCopies = ofHost("actual-H/last-copies", list, marsd, Ours, "the deleted resources of which H protects the last copy")

	AllowedUnits = ofMember("resource-R/local-H/units", list, marsdAnd("set-systemd-unit"), 0,
		"the units that H starts and stops for R although it has no template for them")
	UnitsChecked = ofHost("local-H/units-checked", boolean, marsd, 0,
		"marsd has allowed the units that H had before this release")
)

// The types of these rows.
var (
	nodeKey    = record(Format{Syntax: "KEY, or `revoked,KEY`"}, parseNodeKey)
	invitation = jsonType[Invitation]("JSON object")
	linkValues = jsonType[[]LinkValue]("JSON array of objects with `path` and `value`")
)

// jsonType returns a type whose values are written as JSON.
func jsonType[T any](syntax string) *valueType[T] {
	return newType(Format{Syntax: syntax, tolerant: true}, func(text string) (v T, err error) {
		err = json.Unmarshal([]byte(text), &v)
		return v, err
	}, func(v T) string {
		b, _ := json.Marshal(v) // it cannot fail for the types of the table
		return string(b)
	})
}

// NodeKey is the pinned key of a node.
type NodeKey struct {
	Key     string // see transport.Credential
	Revoked bool   // the node is out of the cluster
}

const revoked = "revoked,"

func (k NodeKey) String() string {
	if k.Revoked {
		return revoked + k.Key
	}
	return k.Key
}

// parseNodeKey also returns a broken key, which then fits no node.
func parseNodeKey(v string) (k NodeKey, err error) {
	k.Key, k.Revoked = strings.CutPrefix(v, revoked)
	return k, CheckKey(k.Key)
}

// CheckKey returns an error unless a text has the form of the key of a node.
func CheckKey(v string) error {
	const length, digits = 52, "abcdefghijklmnopqrstuvwxyz234567"
	return want(len(v) == length && strings.Trim(v, digits) == "", "%.80q is not a key: 52 small letters and digits", v)
}

// Invitation lets one node join.
type Invitation struct {
	Digest    string      `json:"digest"` // of the token
	Expires   value.Stamp `json:"expires"`
	Backup    bool        `json:"backup,omitempty"`
	Resources []string    `json:"resources,omitempty"` // of a backup node
	Replaces  string      `json:"replaces,omitempty"`  // the link with the key of the node; if that changes, the token is void
	Key       string      `json:"key,omitempty"`       // of the node that has redeemed the token
}

// LinkValue is one link of a LinkOrder.
type LinkValue struct {
	Path  string `json:"path"`
	Value string `json:"value"`
}
