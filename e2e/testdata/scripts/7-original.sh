# What the original's marsadm checks before invalidate and leave-resource: this node is no primary, says so for the last time within 30 s, and the designation is older.
primary=$(on hosta marsadm view-get-primary r0)
me=hostb; [ "$primary" = hosta ] || me=hosta
dir=$LAB/$me/mars/resource-r0
age() { echo $(($(date +%s) - $(stat -c %Y "$1"))); }
until [ "$(age "$dir/primary")" -gt 30 ]; do
  sleep 1
done
for link in is-primary open-count has-emergency; do
  [ "$(readlink "$dir/actual-$me/$link")" = 0 ]
  until [ "$(age "$dir/actual-$me/$link")" -le 30 ]; do # a busy machine renews it late
    sleep 1
  done
done
[ "$(readlink "$dir/primary")" != "$me" ]
