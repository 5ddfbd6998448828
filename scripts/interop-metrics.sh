#!/usr/bin/env bash
# Holds the metrics, the alerts and the catalog against Debian's Prometheus: promtool
# judges, prometheus scrapes and discovers, and Alertmanager notifies. As root on Debian it
# installs them first, without starting them as services.
#
#   scripts/interop-metrics.sh [regular expression of tests]
set -euo pipefail
cd "$(dirname "$0")/../test/interop/metrics"
if ! hash promtool prometheus-alertmanager 2>/dev/null && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	policy=/usr/sbin/policy-rc.d
	if [ ! -e $policy ]; then # else it would begin to serve
		printf '#!/bin/sh\nexit 101\n' >$policy
		chmod 755 $policy
		trap 'rm -f '$policy EXIT
	fi
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends prometheus prometheus-alertmanager >/dev/null ||
		echo "prometheus could not be installed; what needs it is skipped" >&2
fi
PATH+=$(printf ':%s' /usr/lib/postgresql/*/bin) # where Debian has initdb
${GO:-go} test -count=1 -timeout 30m -v -run "${1:-.}" ./...
