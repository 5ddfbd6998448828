#!/bin/sh
# Runs before rpm unpacks the package. Unlike dpkg, rpm resets the owner and mode of the configuration
# directory and of agent.hcl, so this script notes them for after-install.sh.
set -e
[ "$1" -gt 1 ] && [ -d /etc/consul.d ] || exit 0
notes=/run/consul-rpm
install -d -m 0700 $notes
stat -L -c '%u:%g %a' /etc/consul.d >$notes/directory
LC_ALL=C stat -c '%u:%g %a %F' /etc/consul.d/agent.hcl >$notes/file 2>/dev/null || true
