# The role moves every night to the other node; each node runs the same line.
primary=$(on hosta marsadm view-get-primary r0)
for node in hosta hostb; do
  if [ "$(on $node marsadm view-is-primary r0)" = 0 ]; then
    on $node marsadm wait-cluster
    on $node marsadm wait-umount r0
    on $node marsadm primary r0
    on $node marsadm wait-resource r0 is-device
    break
  fi
done
now=$(on hosta marsadm view-get-primary r0)
[ "$now" != "$primary" ]
on "$primary" marsadm role r0 | grep -q "I am actually secondary"
on "$now" marsadm role r0 | grep -q "I am actually primary"
on "$now" marsadm show r0 | grep "actual-$now/is-primary=1"
