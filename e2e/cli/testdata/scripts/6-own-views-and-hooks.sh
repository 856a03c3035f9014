# Views and hooks of the administrator.
export MARS_PATH="$LAB/etc"
mkdir -p "$MARS_PATH"
echo '%{res} %if{%is-primary{}}{active}{standby} %if{%is-consistent{}}{good}{BAD}' >"$MARS_PATH/site.tpl"
printf '#!/bin/sh\necho "$MARS_HOST $*" >>"%s/hooks"\n' "$LAB" >"$MARS_PATH/hook-pre-pause-fetch"
printf '#!/bin/sh\n[ "$2" != r0 ]\n' >"$MARS_PATH/hook-pre-detach"
chmod 755 "$MARS_PATH"/hook-*
on hosta marsadm view-site r0 | grep -qxE "r0 (active|standby) (good|BAD)"
on hosta marsadm pause-fetch r0
on hosta marsadm resume-fetch r0
grep -qx "hosta pause-fetch r0" "$LAB/hooks"
! on hosta marsadm detach r0
[ "$(on hosta marsadm view-todo-attach r0)" = 1 ]
