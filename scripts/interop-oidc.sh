#!/usr/bin/env bash
# Logs in at the OpenID provider of npm's oidc-provider, which it installs in build/oidc. It needs Node.js 20.
set -euo pipefail

cd "$(dirname "$0")/.."
mkdir -p build/oidc
npm install --silent --ignore-scripts --prefix build/oidc oidc-provider@9
cp test/interop/ui/testdata/provider.mjs build/oidc/
OIDC_PROVIDER=$PWD/build/oidc/provider.mjs RUN='^TestOIDC$' exec scripts/interop-ui.sh
