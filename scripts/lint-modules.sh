#!/bin/bash
# lint-modules.sh: runs go vet and staticcheck on each module except the main one.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
staticcheck=$("$go" tool -n staticcheck) # only the main module requires it
status=0
for file in $(find . -mindepth 2 -name go.mod -not -path './build/*' -not -path './.*' | sort); do
	module=$(dirname "$file")
	echo "lint: $module"
	(cd "$module" && "$go" vet ./... && "$staticcheck" ./...) || status=1
done
exit $status
