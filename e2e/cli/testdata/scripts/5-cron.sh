# Logs are rotated and deleted by cron on every node; nothing fails where there is nothing to do.
primary=$(on hosta marsadm view-get-primary r0)
before=$(on "$primary" marsadm view-replay-lognr r0)
head -c 4096 /dev/urandom >"$LAB/block"
nbdcopy "$LAB/block" "nbd+unix:///?socket=$(on "$primary" marsadm view-get-device r0)"
for node in hosta hostb; do
  on $node marsadm log-rotate all
  on $node marsadm cron
done
until [ "$(on hosta marsadm view-replay-lognr r0)" -gt "$before" ] && [ "$(on hostb marsadm view-replay-lognr r0)" -gt "$before" ]; do sleep 0.05; done
for node in hosta hostb; do
  on $node marsadm log-delete-all all --force
done
until [ "$(find "$LAB"/host?/mars/resource-r0 -name 'log-*' -type f | wc -l)" -le 4 ]; do sleep 0.05; done
