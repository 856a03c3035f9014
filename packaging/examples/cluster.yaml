# For three nodes with pools at two or three sites, and the target offsite.
# marsadm apply cluster.yaml --dry-run shows what would change.

voters: 3                        # marsadm chooses them; or [hosta, hostb, hostc]

defaults:                        # for the resources below, and for each later one
  copies: 2
  spread: site                   # each copy at another site
  replace-after: 1h              # a copy that stays away gets a successor
  # A takeover begins after a silence that outlasts the stalls of a long line,
  # and loses the writes of at most max-loss.
  auto-failover: {max-loss: 30s, after: 30s}
  verify-interval: 7d
  retention: 24h
  archive: {target: offsite, keep: 30d}

resources:
  db:
    size: 1G
    filesystem: ext4             # marsd makes it once, and grows it with the size
    mount: /srv/db               # on the primary; each node needs allow-services = /srv/db
    # units: [db.service]
    # address: 192.0.2.10/24
  # mail:
  #   size: 200G
  #   volumes: {index: 20G}
  #   copies: 3
  #   sync-mode: sync 1          # a takeover loses no flushed write
  #   auto-failover: {after: 30s}
