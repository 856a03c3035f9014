# What a configuration management tool runs on each node, again and again: the result is the same, and each run succeeds.
on hosta marsadm create-cluster --ip="$ADDR_hosta"
on hosta marsadm wait-cluster
on hostb marsadm join-cluster hosta "$ADDR_hosta" --ip="$ADDR_hostb"
on hosta marsadm create-resource r0 "$LAB/hosta/disk"
on hosta marsadm wait-resource r0 is-device
on hostb marsadm join-resource r0 "$LAB/hostb/disk"
on hostb marsadm wait-resource r0 is-consistent
on hosta marsadm set-emergency-limit r0 10
on hosta marsadm primary r0
on hostb marsadm secondary r0
[ "$(on hostb marsadm view-get-primary r0)" = hosta ]
