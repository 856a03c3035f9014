# Thresholds as in plugins for monitoring: every answer is a number, or a word without blanks.
for node in hosta hostb; do
  [ "$(on $node marsadm view-is-alive)" = 1 ] || { echo "CRITICAL: $node is silent"; exit 2; }
  for res in $(on $node marsadm view-my-resources); do
    [ "$(on $node marsadm view-is-split-brain "$res")" -eq 0 ] || { echo "CRITICAL: split brain of $res"; exit 2; }
    for rest in sync fetch replay work; do
      kib=$(($(on $node marsadm view-$rest-rest "$res") / 1024))
      [ $kib -le 999999 ] || { echo "WARNING: $rest of $res lacks $kib KiB"; exit 1; }
      [ "$(on $node marsadm view-$rest-reached "$res")" -ge 0 ]
    done
    for what in alive fetch replay work; do
      age=$(($(date +%s) - $(on $node marsadm view-$what-timestamp "$res")))
      [ $age -lt 3600 ] || { echo "WARNING: no progress of $what of $res for $age s"; exit 1; }
    done
    for switch in attach fetch replay sync primary; do
      [ "$(on $node marsadm view-todo-$switch "$res")" -ge 0 ] && [ "$(on $node marsadm view-is-$switch "$res")" -ge 0 ]
    done
    eval "$(on $node marsadm view "$res" --macro='Designated="%todo-primary{}" Alive="%is-alive{%{host}}" SyncRest="%sync-rest{}" SpaceRest="%rest-space{}"\n')"
    [ "$Alive" -gt 0 ] && [ "$SyncRest" -eq 0 ] && [ "$SpaceRest" -ge 0 ]
  done
done
on hosta marsadm check --check-used=98:99 --check-free=1M:1K
echo "OK: $(on hosta marsadm view-1and1 r0)"
