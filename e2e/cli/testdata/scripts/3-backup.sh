# A backup from the secondary, while the application goes on at the primary.
head -c 1048576 /dev/urandom >"$LAB/image"
nbdcopy "$LAB/image" "nbd+unix:///?socket=$(on hosta marsadm view-get-device r0)"
until [ "$(on hostb marsadm view-work-reached r0)" = 1 ] && cmp -s -n 1048576 "$LAB/image" "$LAB/hostb/disk"; do sleep 0.05; done
on hostb marsadm pause-replay r0
trap 'on hostb marsadm resume-replay r0' EXIT
nbdcopy --flush /dev/zero "nbd+unix:///?socket=$(on hosta marsadm view-get-device r0)" 2>/dev/null || true
cp --sparse=always "$(on hostb marsadm view-get-disk r0)" "$LAB/backup"
cmp -n 1048576 "$LAB/image" "$LAB/backup"
