#!/bin/bash
# interop-ansible.sh BINARY [REGEXP]: runs the playbook and the cloud-init file of docs/guides/unattended.md on throw-away machines.
# It needs root and Debian.
set -euo pipefail
scripts=$(dirname "$0")
. "$scripts/debian.sh"
# A cloud-init that is installed only for its schema must not configure this machine at the next boot.
command -v cloud-init >/dev/null || install -D -m 0644 /dev/null /etc/cloud/cloud-init.disabled
debian ansible-core cloud-init python3-apt
"$scripts/test-machines.sh" "$1" -test.run "${2:-TestAnsible|TestCloudInit}"
