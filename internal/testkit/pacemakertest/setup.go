package pacemakertest

import "fmt"

// Configure returns a script that configures Corosync for hosta and hostb at two addresses, and installs the fence agent
// fence_power. The agent asks the test to switch a machine off.
func Configure(addrA, addrB string) string { return fmt.Sprintf(configure, addrA, addrB) }

const configure = `mkdir -p /etc/corosync
cat >/etc/corosync/corosync.conf <<"END"
totem {
  version: 2
  cluster_name: test
  transport: knet
  token: 10000
}
nodelist {
  node {
    ring0_addr: %s
    name: hosta
    nodeid: 1
  }
  node {
    ring0_addr: %s
    name: hostb
    nodeid: 2
  }
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
END
cat >/usr/sbin/fence_power <<"END"
#!/bin/sh
# Asks for the other machine to be switched off, and waits until it is.
while read -r l; do case $l in action=*) action=${l#*=} ;; plug=* | port=*) host=${l#*=} ;; esac; done
case ${action:-metadata} in
off | reboot) : >/run/switch-off-$host; until [ -e /run/is-off-$host ]; do sleep 0.2; done ;;
metadata) cat <<XML
<?xml version="1.0"?>
<resource-agent name="fence_power" shortdesc="switch of a test">
<longdesc>switch of a test</longdesc>
<parameters>
<parameter name="action" required="1"><getopt mixed="-o"/><content type="string" default="reboot"/><shortdesc lang="en">action</shortdesc></parameter>
<parameter name="plug" required="0"><getopt mixed="-n"/><content type="string"/><shortdesc lang="en">machine</shortdesc></parameter>
</parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="monitor"/><action name="status"/><action name="list"/><action name="metadata"/></actions>
</resource-agent>
XML
;; esac
END
chmod +x /usr/sbin/fence_power`
