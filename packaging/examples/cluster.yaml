# This file is for three nodes at three sites that have pools and the backup target offsite, as after marsadm setup.
# With two sites, one has the quorum of the voters, and nothing fails over automatically if that site is lost.
# marsadm apply cluster.yaml --dry-run shows what would change.

voters: 3                        # marsadm chooses them; or [hosta, hostb, hostc]

defaults:                        # for the resources below, and for each later one
  copies: 2
  spread: site                   # each copy at another site
  replace-after: 1h              # marsd replaces a copy that is unreachable for that long
  # A failover begins when the primary has been unreachable for the timeout "after", which outlasts the stalls of a WAN.
  # max-loss is the RPO limit: a failover loses the writes of at most that time.
  auto-failover: {max-loss: 30s, after: 30s}
  verify-interval: 7d            # scrub the copies each week; the default is 30d
  # checksums: off               # only if all pools are on ZFS or btrfs
  retention: 24h                 # point-in-time recovery to any write of the last day
  archive: {target: offsite, keep: 30d}

resources:
  db:
    size: 1G
    filesystem: ext4             # marsd makes it once, and grows it with the size
    mount: /srv/db               # on the primary; each node needs allow-services = /srv/db
    # The application follows if you name it here, and allow it on each node with marsadm setup --allow-services.
    # units: [db.service]
    # address: 192.0.2.10/24       # the virtual IP
    # A weekly drill tests a snapshot of the secondary. With check: postgresql it also starts the database there.
    # rehearse: {every: 7d}
  # mail:
  #   size: 200G
  #   volumes: {index: 20G}
  #   copies: 3                  # commits go on while one is down
  #   sync-mode: sync 1          # a failover loses no flushed write
  #   auto-failover: {after: 30s}
