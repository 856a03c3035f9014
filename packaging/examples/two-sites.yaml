# This file runs PostgreSQL on two nodes at two sites. docs/start/TWO-SITES.md has the steps.
# Two nodes cannot fail over automatically. When you have added a witness, turn on the two lines that name it.

# voters: 3                      # with a witness

defaults:                        # for the resources below, and for each later one
  copies: 2
  spread: site                   # each copy at another site
  # auto-failover: {max-loss: 30s, after: 30s}   # with a witness
  verify-interval: 7d            # scrub the copies each week; the default is 30d
  retention: 24h                 # point-in-time recovery to any write of the last day
  archive: {target: offsite, keep: 30d}

resources:
  db:
    size: 1G
    filesystem: xfs
    mount: {path: /var/lib/postgresql/15/main, owner: postgres}
    units: [postgresql@15-main.service]
    address: 10.0.0.10/24        # the virtual IP; without a common network: {east: 192.0.2.10/24, west: 198.51.100.10/24}
    health-check: postgresql
    rehearse: {every: 7d, check: postgresql}     # a weekly drill starts the database on a snapshot of the secondary
