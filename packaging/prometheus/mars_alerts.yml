# Alerts for the metrics of marsd --http. https://prometheus.io: name this file under rule_files.
#
# A condition is a row of docs/reference/CONDITIONS.md, which has its cause, effect and next command. sync-running, sync-queued and volume-copying raise no alert,
# because a resync that stalls has a condition of its own.
groups:
  - name: mars
    rules:
      - alert: MarsCritical
        expr: (mars_condition{condition!~"not-consistent|replay-refetch|primary-silent.*|primary-unheard|fetch-paused-silent|no-living-copy"} >= 2) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 1m
        labels:
          severity: critical
        annotations: &condition
          summary: '{{ with $labels.resource }}{{ . }} on {{ end }}{{ $labels.node }}: {{ $labels.condition }}'
          description: 'On {{ $labels.node }}, marsadm {{ with $labels.resource }}why {{ . }}{{ else }}status{{ end }} names the cause, the effect and the next command.'

      - alert: MarsWarning
        expr: (mars_condition{condition!~"not-consistent|replay-refetch|sync-running|sync-queued|volume-copying|verify-overdue|archive-behind"} == 1) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 5m
        labels:
          severity: warning
        annotations: *condition

      # marsd resolves these by itself, unless something is wrong.
      - alert: MarsUnfinished
        expr: (mars_condition{condition=~"not-consistent|replay-refetch"} >= 1) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 30m
        labels:
          severity: warning
        annotations: *condition

      # A difference that a scrub has found raises MarsCritical.
      - alert: MarsNotVerified
        expr: (mars_condition{condition="verify-overdue"} >= 1) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'the scrub of {{ $labels.resource }} is overdue: {{ $labels.node }} has not seen its copies verified for two intervals'
          description: >-
            Last verified:{{ range printf "mars_verify_equal_age_seconds{job=%q,instance=%q,resource=%q}" $labels.job $labels.instance $labels.resource | query | sortByLabel "replica" }}
            {{ .Labels.replica }} {{ humanizeDuration .Value }} ago.{{ else }} none.{{ end }}
            On {{ $labels.node }}: marsadm verify {{ $labels.resource }}

      - alert: MarsArchiveBehind
        expr: (mars_condition{condition="archive-behind"} >= 1) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the archive of {{ $labels.resource }} lags, as seen by {{ $labels.node }}: the newest writes cannot be restored from it'
          description: >-
            Newest recovery point (RPO):{{ range printf "mars_archive_newest_age_seconds{job=%q,instance=%q,resource=%q}" $labels.job $labels.instance $labels.resource | query | sortByLabel "replica" }}
            {{ .Labels.replica }} {{ humanizeDuration .Value }} ago.{{ else }} none.{{ end }}
            On {{ $labels.node }}: marsadm why {{ $labels.resource }}

      # An automatic failover can be over before a condition has lasted long enough for an alert.
      - alert: MarsFailedOver
        expr: (mars_takeover_age_seconds < 3600) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.resource }} has failed over automatically, as seen by {{ $labels.node }}; cause: {{ $labels.cause }}'
          description: 'On {{ $labels.node }}, marsadm why {{ $labels.resource }} shows how much data was lost, and which writes were saved.'

      - alert: MarsDown # names the newest node of the instance, which may have been renamed
        expr: (up == 0) * on (job, instance) group_left (node) (0 * topk by (job, instance) (1, max by (job, instance, node) (max_over_time(timestamp(mars_node_info)[2d:1m]))) + 1) unless on (job, node) label_replace(mars_peer_drained, "node", "$1", "peer", "(.*)")
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'marsd on {{ $labels.node }} is unreachable'
          description: 'Its replicas get no new data, and its devices may be gone. On {{ $labels.node }}: systemctl status marsd'

  # With a scrape every 15 seconds, this fires within a minute after the death of a primary.
  - name: mars-urgent
    interval: 5s
    rules:
      - alert: MarsNotServed
        expr: (mars_condition{condition=~"primary-silent.*|primary-unheard|fetch-paused-silent|no-living-copy"} >= 2) * on (job, instance) group_left (node) max by (job, instance, node) (mars_node_info)
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.resource }} is down: {{ $labels.node }} sees no working primary'
          description: 'On {{ $labels.node }}, marsadm status shows the failed node, the data at risk in a failover (RPO), and the command to run.'
