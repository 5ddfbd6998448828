#!/bin/bash
# lint-modules.sh: runs go vet and staticcheck on each module except the main one. With SINCE=commit, it leaves out the
# modules whose Go files are those of that commit.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
staticcheck=$("$go" tool -n staticcheck) # only the main module requires it
status=0
for file in $(find . -mindepth 2 -name go.mod -not -path './build/*' -not -path './.*' | sort); do
	module=$(dirname "$file")
	if [ -n "${SINCE:-}" ] && git diff --quiet "$SINCE" -- "$module/*.go"; then
		echo "lint: $module has the code of $SINCE, and is left out"
		continue
	fi
	echo "lint: $module"
	(cd "$module" && "$go" vet ./... && "$staticcheck" ./...) || status=1
done
exit $status
