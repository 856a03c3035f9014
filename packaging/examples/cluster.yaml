# This file is for three nodes at three sites that have pools and the target offsite, as after marsadm setup.
# With two sites, one has the majority of the voters, and nothing fails over by itself if that site is lost.
# marsadm apply cluster.yaml --dry-run shows what would change.

voters: 3                        # marsadm chooses them; or [hosta, hostb, hostc]

defaults:                        # for the resources below, and for each later one
  copies: 2
  spread: site                   # each copy at another site
  replace-after: 1h              # marsd replaces a copy that is away for so long
  # A takeover begins after a silence that outlasts the stalls of a long line,
  # and loses the writes of at most max-loss.
  auto-failover: {max-loss: 30s, after: 30s}
  verify-interval: 7d            # marsd compares the copies each week
  retention: 24h                 # you can open each moment of the last day
  archive: {target: offsite, keep: 30d}

resources:
  db:
    size: 1G
    filesystem: ext4             # marsd makes it once, and grows it with the size
    mount: /srv/db               # on the primary; each node needs allow-services = /srv/db
    # The application follows if you name it here, and allow it on each node with marsadm setup --allow-services.
    # units: [db.service]
    # address: 192.0.2.10/24
  # mail:
  #   size: 200G
  #   volumes: {index: 20G}
  #   copies: 3
  #   sync-mode: sync 1          # a takeover loses no flushed write
  #   auto-failover: {after: 30s}
