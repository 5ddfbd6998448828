#!/bin/bash
# after-install.sh: on a live system, create the user and directories and let
# systemd read the units. Starting the service is left to the person.
set -euo pipefail
if command -v systemd-sysusers >/dev/null; then systemd-sysusers consul.conf; fi
if command -v systemd-tmpfiles >/dev/null; then systemd-tmpfiles --create consul.conf; fi
for file in /etc/consul.d /etc/consul.d/agent.hcl; do # another group than root is an operator's choice
	if [ -e "$file" ]; then chown --from=root:root :consul "$file"; fi
done
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
echo "installed; run \"consul init\" or \"consul enroll\", or start a local server with: systemctl enable --now consul"
