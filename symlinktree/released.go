package symlinktree

import (
	"strings"

	"mars/internal/format/schema/value"
)

// Released programs build paths and parse values with the names in this file. The product uses package schema.

// Names of links, and verdicts of the answer to a request to freeze the disk.
const (
	SwitchAttach         = "attach"
	SwitchConnect        = "connect"
	SwitchSync           = "sync"
	SwitchAllowReplay    = "allow-replay"
	SwitchEmergencyLimit = "emergency-limit"
	GiveUp               = "give-up"
	DiskDiffers          = "disk-differs"
	LogDamage            = "log-damage"
	LogRecovered         = "log-recovered"
	Unconfirmed          = "unconfirmed"
	CheckLimits          = "check-limits"
	ClockMessage         = "msg-wrn-clock"
	RestoredAt           = "restored-at"
	DuplicateNode        = "err-duplicate-node-"
	OtherLog             = "other-log"
	KnownOrder           = "known-order"
	HeardLink            = "heard"
	AnsweredLink         = "answered"
	NBDSocketLink        = "nbd-socket"
	BlockDeviceLink      = "block-device"
	ResyncRequest        = "resync-"
	ResyncAnswer         = "resynced-"
	HoldRequest          = "hold-"
	HoldAnswer           = "held-"
	HoldWaits            = "wait"
	HoldStands           = "held"
	HoldRefused          = "no"
	HoldEnded            = "ended"
	ReplayPaused         = "replay-paused"
	DiskErrorSeen        = "disk-error-seen"
	AttachFuse           = "attach-fuse"
	BlockDeviceIndex     = "nbd-device"
	DeviceUsersLink      = "device-users"
	DevicePauseLink      = "device-pause"
	UUIDPath             = "uuid"
	TrafficLimit         = "traffic-limit-"
	DefaultExportLink    = "nbd-default-export"
	SyncModeLink         = "sync-mode"
	SyncDegradedLink     = "sync-degraded"
	SyncWaitingLink      = "sync-waiting"
	ReplayDelay          = "replay-delay"
	BlockSizeLink        = "block-size"
)

func IPPath(host string) string                { return "ips/ip-" + host }
func ActualDir(host string) string             { return "actual-" + host }
func ActualPath(host, name string) string      { return "actual-" + host + "/" + name }
func SecretsPath(host string) string           { return ActualPath(host, "secrets") }
func DefaultsPath(key string) string           { return "defaults/" + key }
func HostDefaultsPath(host, key string) string { return "defaults-" + host + "/" + key }
func TodoGlobalPath(name string) string        { return "todo-global/" + name }
func UserspacePath(name string) string         { return "userspace/" + name }
func LocalPath(host, name string) string       { return "local-" + host + "/" + name }
func CachePath(host, name string) string       { return "cache-" + host + "/" + name }
func ProbePath(host, name string) string       { return "probe-" + host + "/" + name }

func HostOf(name, prefix string) (host string, ok bool) { return value.HostOf(name, prefix) }
func NumberedOf(name, prefix string) (n int, host string, ok bool) {
	return value.NumberedOf(name, prefix)
}

func Switch(text string) bool                          { return value.Switch(text) }
func SwitchValue(on bool) string                       { return value.SwitchValue(on) }
func LeadingInt(text string) int64                     { return value.LeadingInt(text) }
func FormatMask(m uint32) string                       { return value.FormatMask(m) }
func ParseFaked(v string) Faked                        { return value.ParseFaked(v) }
func ParseInt(s string) (int64, error)                 { return value.ParseInt(s) }
func ParseBlockSize(s string) (int64, error)           { return value.ParseBlockSize(s) }
func ParseMask(s string) (uint32, error)               { return value.ParseMask(s) }
func ParseStamp(s string) (Stamp, error)               { return value.ParseStamp(s) }
func ParseReplay(s string) (Replay, error)             { return value.ParseReplay(s) }
func ParseVersion(s string) (Version, error)           { return value.ParseVersion(s) }
func ParseFeatures(s string) (Features, error)         { return value.ParseFeatures(s) }
func ParseReplayCode(s string) (ReplayCode, error)     { return value.ParseReplayCode(s) }
func ParseMessage(s string) (Message, error)           { return value.ParseMessage(s) }
func ParseVerifyStatus(s string) (VerifyStatus, error) { return value.ParseVerifyStatus(s) }
func ParseSyncMode(s string) (SyncMode, error)         { return value.ParseSyncMode(s) }

func ParseHoldAnswer(v string) (verdict, token, text string) {
	verdict, v, _ = strings.Cut(v, ",")
	token, text, _ = strings.Cut(v, ",")
	return verdict, token, text
}
