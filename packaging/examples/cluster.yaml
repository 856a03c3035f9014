# For three nodes with pools at two or three sites, and the target offsite.
# marsadm apply cluster.yaml --dry-run shows what would change.

voters: 3                        # marsadm chooses them; or [hosta, hostb, hostc]

defaults:                        # for the resources below, and for each later one
  copies: 2
  spread: site                   # each copy at another site
  replace-after: 1h              # a copy that stays away gets a successor
  auto-failover: {max-loss: 5s}  # a takeover loses the writes of at most this span
  verify-interval: 7d
  retention: 24h
  archive: {target: offsite, keep: 30d}

resources:
  db:
    size: 1G
  # mail:
  #   size: 200G
  #   volumes: {index: 20G}
  #   copies: 3
  #   sync-mode: sync 1          # a takeover loses no flushed write
  #   auto-failover: on
