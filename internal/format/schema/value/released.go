package value

import "fmt"

// Released programs build paths with these methods. The product takes paths from package schema.

func (r Resource) Path(name string) string             { return "resource-" + string(r) + "/" + name }
func (r Resource) SizePath() string                    { return r.Path("size") }
func (r Resource) PrimaryPath() string                 { return r.Path("primary") }
func (r Resource) MaxNrPath() string                   { return r.Path("maxnr") }
func (r Resource) DataPath(host string) string         { return r.Path("data-" + host) }
func (r Resource) DevicePath(host string) string       { return r.Path("device-" + host) }
func (r Resource) ActSizePath(host string) string      { return r.Path("actsize-" + host) }
func (r Resource) SyncStatusPath(host string) string   { return r.Path("syncstatus-" + host) }
func (r Resource) SyncPosPath(host string) string      { return r.Path("syncpos-" + host) }
func (r Resource) VerifyStatusPath(host string) string { return r.Path("verifystatus-" + host) }
func (r Resource) ReplayPath(host string) string       { return r.Path("replay-" + host) }
func (r Resource) SkipCheckPath(host string) string    { return r.Path("skip-check-" + host) }
func (r Resource) ResyncPath(host string) string       { return r.Path("resync-" + host) }
func (r Resource) SyncSourcePath(host string) string   { return r.Path("syncsource-" + host) }
func (r Resource) FakedPath(host string) string        { return r.Path("faked-" + host) }
func (r Resource) SyncFromPath(host string) string     { return r.Path("syncfrom-" + host) }
func (r Resource) ConnectPath(host string) string      { return r.Path("connect-" + host) }
func (r Resource) VersionPath(n int, host string) string {
	return r.Path(fmt.Sprintf("version-%09d-%s", n, host))
}
func (r Resource) LogPath(n int, origin string) string { return r.Path(logName(n, origin)) }
func (r Resource) SystemdStartPath() string            { return r.Path("systemd-start-unit") }
func (r Resource) SystemdStopPath() string             { return r.Path("systemd-stop-unit") }
func (r Resource) SystemdWantPath() string             { return r.Path("systemd-want") }
func (r Resource) SystemdTriggerPath() string          { return r.Path("systemd-trigger") }
func (r Resource) UserspacePath(name string) string    { return r.Path("userspace/" + name) }
func (r Resource) LastPrimaryPath() string             { return r.UserspacePath("last-primary") }
func (r Resource) PrevPrimaryPath() string             { return r.UserspacePath("prev-primary") }
func (r Resource) SystemdStatusPath(verb, host string) string {
	return r.UserspacePath("systemd-status-" + verb + "-" + host)
}
func (r Resource) TodoDir(host string) string          { return r.Path("todo-" + host) }
func (r Resource) TodoPath(host, name string) string   { return r.Path("todo-" + host + "/" + name) }
func (r Resource) ActualDir(host string) string        { return r.Path("actual-" + host) }
func (r Resource) ActualPath(host, name string) string { return r.Path("actual-" + host + "/" + name) }
func (r Resource) LocalPath(host, name string) string  { return r.Path("local-" + host + "/" + name) }
func (r Resource) DefaultsPath(key string) string      { return r.Path("defaults/" + key) }
func (r Resource) HostDefaultsPath(host, key string) string {
	return r.Path("defaults-" + host + "/" + key)
}
func (r Resource) SyncModePath() string  { return r.Path("sync-mode") }
func (r Resource) BlockSizePath() string { return r.DefaultsPath("block-size") }
func (r Resource) DeletedPath() string   { return r.DefaultsPath("deleted") }
