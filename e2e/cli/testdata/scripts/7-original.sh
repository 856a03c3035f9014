# What the original's marsadm checks before invalidate and leave-resource: this node is no primary, says so for the last time within 30 s, and the designation is older.
primary=$(on hosta marsadm view-get-primary r0)
me=hostb; [ "$primary" = hosta ] || me=hosta
dir=$LAB/$me/mars/resource-r0
age() { echo $(($(date +%s) - $(stat -c %Y "$1"))); }
until [ "$(age "$dir/primary")" -gt 30 ]; do
  sleep 1
done
for limit in is-primary:30 open-count:60 has-emergency:60; do
  link=$dir/actual-$me/${limit%:*}
  [ "$(readlink "$link")" = 0 ]
  [ "$(age "$link")" -le "${limit#*:}" ]
done
[ "$(readlink "$dir/primary")" != "$me" ]
