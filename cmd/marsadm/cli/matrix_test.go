package cli

// situation is one column of the refusal matrix: a node in a certain state.
type situation struct {
	name, node string
	use        string // files of testdata/base
	put        string
	daemon     string // rules; "-" for no daemon
	units      bool   // the resource has systemd units
}

// obedient has the rules of a marsd on both hosts that executes every request.
const obedient = `resource-r0/primary=(none) => resource-r0/actual-hosta/is-primary=0
resource-r0/primary=(none) => resource-r0/actual-hosta/if-on=0
resource-r0/primary=hostb => resource-r0/actual-hostb/is-primary=1
resource-r0/primary=hostb => resource-r0/actual-hostb/if-on=1
resource-r0/todo-hosta/attach=0 => resource-r0/actual-hosta/is-attached=0
resource-r0/todo-hosta/attach=0 => resource-r0/actual-hosta/if-on=0
resource-r0/todo-hosta/attach=0 => resource-r0/actual-hosta/is-replaying=0
resource-r0/todo-hosta/sync=0 => resource-r0/actual-hosta/is-syncing=0
resource-r0/todo-hostb/attach=1 => resource-r0/actual-hostb/is-attached=1
resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-attached=0
resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-replaying=0
resource-r0/todo-hostb/attach=0 => resource-r0/actual-hostb/is-syncing=0
resource-r0/todo-hostb/allow-replay=0 => resource-r0/actual-hostb/is-replaying=0
resource-r0/todo-hostb/sync=0 => resource-r0/actual-hostb/is-syncing=0
resource-r0/todo-hostb/connect=0 => resource-r0/actual-hostb/is-copying=0
resource-r0/local-hosta/attach-fuse=1 => resource-r0/actual-hosta/block-device=/dev/mars/r0
resource-r0/local-hosta/attach-fuse=0 => resource-r0/actual-hosta/block-device=(none)
`

const switchedOff = `resource-r0/todo-hostb/attach -> 0
resource-r0/todo-hostb/connect -> 0
resource-r0/todo-hostb/sync -> 0
resource-r0/todo-hostb/allow-replay -> 0
resource-r0/actual-hostb/is-attached -> 0
resource-r0/actual-hostb/is-replaying -> 0
`

// situations are the columns, from left to right.
var situations = []situation{
	{name: "no cluster", node: "hosta", daemon: "-"},
	{name: "not joined", node: "hostc", use: "pair", put: "ips/ip-hostc -> 10.9.0.3", daemon: obedient},
	{name: "secondary", node: "hostb", use: "pair", daemon: obedient},
	{name: "syncing", node: "hostb", use: "pair", put: "resource-r0/syncstatus-hostb -> 4096\nresource-r0/actual-hostb/is-syncing -> 1", daemon: obedient},
	{name: "primary idle", node: "hosta", use: "pair", daemon: obedient},
	{name: "primary open", node: "hosta", use: "pair", put: "resource-r0/actual-hosta/open-count -> 1", daemon: obedient},
	{name: "detached", node: "hostb", use: "pair", put: switchedOff, daemon: obedient},
	{name: "split brain", node: "hostb", use: "pair", daemon: obedient, put: `resource-r0/log-000000002-hostb = 4096
resource-r0/replay-hosta -> log-000000002-hosta,4096,0
resource-r0/version-000000002-hosta -> 22222222222222222222222222222222,log-000000002-hosta,4096:11111111111111111111111111111111,log-000000001-hosta,8388608
resource-r0/replay-hostb -> log-000000002-hostb,4096,0
resource-r0/version-000000002-hostb -> 33333333333333333333333333333333,log-000000002-hostb,4096:11111111111111111111111111111111,log-000000001-hosta,8388608`},
	{name: "emergency", node: "hostb", use: "pair", put: "resource-r0/actual-hosta/has-emergency -> 1", daemon: obedient},
	{name: "cut", node: "hostb", use: "pair", put: "actual-hosta/time -> $NOW-300", daemon: "dead hosta\n" + obedient},
	{name: "daemon down", node: "hostb", use: "pair", put: "actual-hostb/time -> $NOW-300", daemon: "-"},
	{name: "damaged log", node: "hosta", use: "pair", daemon: obedient + givenUp, put: `resource-r0/actual-hosta/log-damage -> log-000000001-hosta,4096,8384512
resource-r0/actual-hosta/is-primary -> 0
resource-r0/actual-hosta/if-on -> 0
resource-r0/actual-hosta/replay-code -> -10101`},
	{name: "units here", node: "hosta", use: "pair", put: runningApp, units: true, daemon: obedient + obedientUnits},
	{name: "units there", node: "hostb", use: "pair", put: runningApp, units: true, daemon: obedient + obedientUnits},
}

// runningApp is a service on the primary. With obedientUnits marsd on all hosts lets systemd start and stop it.
const runningApp = `resource-r0/systemd-start-unit -> app.service
resource-r0/systemd-want -> hosta
resource-r0/actual-hosta/open-count -> 1
resource-r0/actual-hostb/open-count -> 0`

const obedientUnits = `resource-r0/systemd-want=(none) => resource-r0/actual-hosta/open-count=0
resource-r0/systemd-want=(none) => resource-r0/actual-hostb/open-count=0
resource-r0/systemd-want=hosta => resource-r0/actual-hosta/open-count=1
resource-r0/systemd-want=hosta => resource-r0/actual-hostb/open-count=0
resource-r0/systemd-want=hostb => resource-r0/actual-hosta/open-count=0
resource-r0/systemd-want=hostb => resource-r0/actual-hostb/open-count=1
`

// givenUp makes marsd discard this node's log after the damage on request.
const givenUp = `resource-r0/todo-hosta/give-up=log-000000001-hosta,4096 => resource-r0/actual-hosta/if-on=1
resource-r0/todo-hosta/give-up=log-000000001-hosta,4096 => resource-r0/actual-hosta/is-primary=1
`

// matrix has the result of every command in every situation: D done (the changes are in testdata/matrix.txt), n done
// without changes, R refused without changes, T timed out without changes, X failed with changes; for check the exit
// code. The columns are the situations. Synonyms share a row.
const matrix = `
create-cluster                                                     | D R R R n n R R R R R n n R
join-cluster hosta 10.9.0.1                                        | R n n n R R n n n n n R R n
leave-cluster                                                      | R D R R R R R R R R R R R R
leave-cluster --force                                              | R D D D D D D D D D D D D D
merge-cluster,merge-cluster-check hostz 10.9.0.9                   | R R R R R R R R R R R R R R
merge-cluster-list                                                 | n n n n n n n n n n n n n n
create-uuid                                                        | D R R R R R R R R R R R R R
lowlevel-ls-host-ips                                               | n n n n n n n n n n n n n n
lowlevel-set-host-ip hostz 10.9.0.9                                | R D D D D D D D D D D D D D
lowlevel-delete-host hosta                                         | R R R R R R R R R R R R R R
lowlevel-delete-host hosta --force                                 | R D D D D D D D D D D D D D
create-resource r1 $DIR/new                                        | R D D D D D D D D D D D D D
create-resource r0 $DIR/new                                        | R R R R R R R R R R R R R R
join-resource r0 $DIR/new                                          | R D R R R R R R R R R R R R
join-resource r0 $DIR/new --force                                  | R D D D R R D D R D R R R D
set-disk r0 $DIR/new --force                                       | R R D D D R D D D D D D R D
add-volume r0 wal $DIR/new                                         | R R R R R R R R R R R R R R
remove-volume r0 wal                                               | R R R R R R R R R R R R R R
move r0 hosta hostx                                                | R R R R R R R R R R R R R R
drain hostx                                                        | R R R R R R R R R R R R R R
failback hostx                                                     | R R R R R R R R R R R R R R
evacuate hostx                                                     | R R R R R R R R R R R R R R
set-copies r0 4                                                    | R R R R R R R R R R R R R R
set-auto-resync r0 on                                              | R D D D D D D D D D D D D D
set-checksums r0 off                                               | R D D D D D D D D D D D D D
set-sync-durable r0 off                                            | R D D D D D D D D D D D D D
set-filesystem r0 xfs                                              | R D D D D D D D D D D D R R
set-mount r0 /srv/db                                               | R D D D D D D D D D D D R R
set-units r0 db                                                    | R D D D D D D D D D D D R R
set-health-check r0 http                                           | R D D D D D D D D D D D R R
set-address r0 192.0.2.10/24                                       | R D D D D D D D D D D D R R
start-service r0                                                   | R n n n n n n n n n n n n n
set-activation r0 off                                              | R D D D D D D D D D D D D D
reset-pool fast                                                    | R R R R R R R R R R R R R R
leave-resource r0                                                  | R n R R R R D R R R R R R R
leave-resource r0 --force                                          | R n D D D D D D D D D D D D
delete-resource r0                                                 | R R R R R R R R R R R R R R
delete-resource r0 --force                                         | R D D D D R D D D D D D R R
activate-guest r0                                                  | R D R R R R R R R R R R R R
deactivate-guest r0                                                | R n R R R R R R R R R R R R
up r0                                                              | R R n n n n D n n n R n n n
down r0                                                            | R R D D D R D D D D D D D D
attach r0                                                          | R R n n n n D n n n R n n n
detach r0                                                          | R R D D D R D D D D D D D D
detach r0 --force                                                  | R R D D D D D D D D D D D D
pause-fetch,pause-fetch-local,disconnect,disconnect-local r0       | R R D D D D D D D D D D D D
pause-fetch-global,disconnect-global r0                            | R R D D D D D D D D D D D D
resume-fetch,resume-fetch-local,connect,connect-local r0           | R R n n n n D n n n n n n n
resume-fetch-global,connect-global r0                              | R R n n n n D n n n n n n n
pause-replay,pause-replay-local r0                                 | R R D D D D D D D D D D D D
pause-replay-global r0                                             | R R D D D D D D D D D D D D
resume-replay,resume-replay-local r0                               | R R n n n n D n n n n n n n
resume-replay-global r0                                            | R R n n n n D n n n n n n n
pause-sync,pause-sync-local r0                                     | R R D D D D D D D D D D D D
pause-sync-global r0                                               | R R D D D D D D D D D D D D
resume-sync,resume-sync-local r0                                   | R R n n n n D n R n n n n n
resume-sync-global r0                                              | R R n n n n D n R n n n n n
failover r0                                                        | R R D R n n R R D D R R n D
failover r0 --force                                                | R R D R n n R R D D R R n D
primary r0                                                         | R R D R D D R R D R R R D D
primary r0 --ignore-sync                                           | R R D R D D R R D R R R D D
primary r0 --force                                                 | R R R R R R R R R R R D R R
primary r0 --live --no-wait                                        | R R D R D D R R D R R R D R
open-device r0 --no-wait                                           | R D D D D D D D D R R R D R
open-device r0 --migrate --no-wait                                 | R D D D D D D D D R R R D D
close-device r0                                                    | R n n n n n n n n n n n n n
set-follow r0 on                                                   | R D D D D D D D D D D D D D
secondary r0                                                       | R R n n D R n n n n n D D n
secondary r0 --force                                               | R R D D D D D D D D D D D D
invalidate r0                                                      | R R D D R R D R R R R R R D
invalidate r0 --yes                                                | R R D D R R D D R R R R R D
invalidate r0 --force                                              | R R D D R R D D R D R R R D
fake-sync r0                                                       | R R D D n n D D D D D n n D
set-replay r0 1                                                    | R R R R R R D R R R R R R R
set-replay r0 9 --force                                            | R R R R R R R R R R R R R R
resize r0                                                          | R R R R n n R R R R R R n R
wait-cluster,wait-connect,update-cluster                           | R n n n n n n n n n R n n n
notify-test                                                        | R R R R R R R R R R R R R R
wait-resource r0 is-attach                                         | R R n n n n T n n n n n n n
wait-resource r0 primary-off                                       | R R n n T T n n n n n T T n
admit-clients r0                                                   | R R D D D D D D D D D D D D
clear-disk-error r0                                                | R R n n n n n n n n n n n n
snapshot r0 s                                                      | R R D R D D R D D D R D D D
snapshot r0 -- true                                                | R R n R n n R n n n R n n n
rehearse r0 -- no-such-command                                     | R R X X X X X X X X X X X X
set-retention r0 1h --no-wait                                      | R R D D D D D D D D D D D D
mark r0 m                                                          | R R D D D D D D D D R D D D
timeline r0                                                        | R n n n n n n n n n n n n n
bisect r0 -- true                                                  | R R R R R R R R R R R R R R
backup r0 /backup                                                  | R R R R R R R R R R R R R R
restore $DIR/none $DIR/restored                                    | R R R R R R R R R R R R R R
archive wait r0                                                    | R R R R R R R R R R R R R R
set-target t $ROOT/backup                                          | R R R R R R R R R R R R R R
set-archive-wish r0 t 7d                                           | R R R R R R R R R R R R R R
set-rpo r0 30s                                                     | R D D D D D D D D D D D D D
set-rto r0 5min                                                    | R D D D D D D D D D D D D D
set-rehearse r0 7d                                                 | R D D D D D D D D D D D D D
set-retention-wish r0 24h                                          | R D D D D D D D D D D D D D
set-archive r0 /backup 7d                                          | R R R R R R R R R R R R R R
rewind r0 --to 15m                                                 | R R R R R R R R R R R R R R
clone r0 r1                                                        | R R R R R R R R R R R R R R
list settings r0                                                   | R n n n n n n n n n n n n n
snapshot-delete r0 s                                               | R R n n n n n n n n R n n n
snapshot-list r0                                                   | R n n n n n n n n n n n n n
consistent r0 -- true                                              | R R n n n n n n n n R n n n
wait-umount r0                                                     | R n n n n T n n n n n n T n
apply $ROOT/missing                                                | R R R R R R R R R R R R R R
export                                                             | R n n n n n n n n n n n n n
setup --vg vg0                                                     | R R R R R R R R R R R R R R
rotate-secret                                                      | R R R R R R R R R R R R R R
invite hostx --backup r0                                           | R R R R R R R R R R R R R R
set-key hostb none                                                 | R R R R R R R R R R R R R R
set-backup hostb r0                                                | R R R R R R R R R R R R R R
set-voters hosta hostb hostc --no-wait                             | R D R R R R R R R R R R R R
set-admission token                                                | R R R R R R R R R R R R R R
set-protection r0 on                                               | R R R R R R R R R R R R R R
cron                                                               | R D D D D D D D D D D D D D
log-rotate r0                                                      | R R n n D D n n n n n n D n
log-delete-all,log-delete,log-delete-all-replayed,log-delete-one r0 | R R n n n n n D n n n n n n
log-purge-all r0                                                   | R n n n n n n n n n n n n n
err-purge-all r0                                                   | R n D D D D D D D D D D D D
link-purge-all r0                                                  | R n n n n n n n n n n n n n
set-emergency-limit,emergency-limit r0 80                          | R R D D D D D D D D D D D D
set-sync-mode r0 near 1 50                                         | R R D D D D D D D D D D D D
set-auto-failover r0 on                                            | R R R R R R R R R R R R R R
get-auto-failover r0                                               | R n n n n n n n n n n n n n
set-traffic-limit log 1000                                         | R D D D D D D D D D D D D D
set-resource-traffic-limit r0 sync 1000                            | R R D D D D D D D D D D D D
get-traffic-limit                                                  | n n n n n n n n n n n n n n
attach-fuse r0                                                     | R D D D D D D D D D D D D D
detach-fuse r0                                                     | R n n n n n n n n n n n n n
set-block-size r0 4096                                             | R R D D D D D D D D D D D D
verify r0 --no-wait                                                | R R D D D D D D D R R R D D
verify-stop,get-verify-interval r0                                 | R R n n n n n n n n n n n n
set-verify-interval r0 7d                                          | R R D D D D D D D D D D D D
set-replay-delay r0 60                                             | R R D D D D D D D D D D D D
set-check-limits r0 lag=60:600                                     | R R D D D D D D D D D D D D
get-sync-mode,get-replay-delay,get-block-size,get-check-limits r0  | R R n n n n n n n n n n n n
get-emergency-limit,get-connect-pref-list,get-disabled-digests r0  | R R n n n n n n n n n n n n
set-global-sync-limit-value,set-sync-limit-value 2                 | R D D D D D D D D D D D D D
get-global-sync-limit-value,get-sync-limit-value                   | R R n n n n n n n n n n n n
set-global-nbd-default-export r0                                   | R D D D D D D D D D D D D D
get-global-nbd-default-export                                      | n n n n n n n n n n n n n n
set-global-enabled-log-compressions COMPRESS_LZ4                   | R D D D D D D D D D D D D D
set-global-enabled-net-compressions COMPRESS_LZ4                   | R D D D D D D D D D D D D D
set-global-disabled-log-digests CHKSUM_MD5                         | R D D D D D D D D D D D D D
set-global-disabled-net-digests CHKSUM_MD5                         | R D D D D D D D D D D D D D
get-global-enabled-log-compressions,get-global-enabled-net-compressions | n n n n n n n n n n n n n n
get-voters                                                         | n n n n n n n n n n n n n n
get-global-disabled-log-digests,get-global-disabled-net-digests    | n n n n n n n n n n n n n n
set-disabled-digests r0 CHKSUM_MD5                                 | R R D D D D D D D D D D D D
set-connect-pref-list r0 hosta                                     | R R D D D D D D D D D D D D
set-systemd-unit r0 x.service                                      | R R D D D D D D D D D D D D
set-systemd-unit r0 ""                                             | R R n n n n n n n n n n D D
set-systemd-want r0 hosta                                          | R R R R R R R R R R R R D D
set-systemd-want r0 (none)                                         | R R R R R R R R R R R R D D
get-systemd-unit,get-systemd-want r0                               | R n n n n n n n n n n n n n
systemd-trigger r0                                                 | R n n n n n n n n n n n D D
systemd-trigger-extern r0                                          | R n n n n n n n n n n n D D
set-link x userspace/a                                             | R D D D D D D D D D D D D D
get-link uuid                                                      | R n n n n n n n n n n n n n
delete-file userspace/none                                         | R R R R R R R R R R R R R R
cat uuid                                                           | R n n n n n n n n n n n n n
view,view-role,prettyprint-role,show-info,mars-info r0             | R n n n n n n n n n n n n n
show,show-state,mars-state,role,state r0                           | R n n n n n n n n n n n n n
show-errors r0                                                     | R n n n n n n n n n n n n n
status,why,history,report r0                                       | R n n n n n n n n n n n n n
tree r0                                                            | R n n n n n n n n n n n n n
events r0                                                          | R n n n n n n n n n n n n n
tree                                                               | n n n n n n n n n n n n n n
check                                                              | 3 0 0 1 0 0 1 2 2 2 2 2 0 0
syncer,check-resize,get-gi,show-gi,outdate,adjust,hidden-commands r0 | n n n n n n n n n n n n n n
create-md,dump-md,dump,new-current-uuid r0                         | n n n n n n n n n n n n n n
top                                                                | R R R R R R R R R R R R R R
invalidate-remote,cstate,dstate,split-cluster r0                   | R R R R R R R R R R R R R R
log-dump,log-verify $DIR/log-000000001-hosta                       | n n n n n n n n n n n n n n
validate $DIR/missing.yaml                                         | R R R R R R R R R R R R R R
version,help,dump-macros,dump-all-macros                           | n n n n n n n n n n n n n n
support-bundle $DIR/log-000000001-hosta                            | R R R R R R R R R R R R R R
completion bash                                                    | n n n n n n n n n n n n n n
`
