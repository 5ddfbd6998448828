# The checks of the source code and its libraries.

vulnerabilities: ### compare what the binary is made of with Go's database of vulnerabilities (network; VULNDB=url of a copy)
	@GO=$(GO) scripts/vulnerabilities.sh

lint: ### run gofmt, go vet and staticcheck on the main module
	@out="$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go' 2>/dev/null || find . -name '*.go'))"; \
	if [ -n "$$out" ]; then echo "not formatted (make fix):"; echo "$$out"; exit 1; fi
	$(GO) vet -tags interop ./...
	$(GO) tool staticcheck -tags interop ./...

lint-all: lint ### also lint the other modules and the newer scripts (needs shellcheck; compiles for many minutes, fewer with SINCE=commit)
	scripts/lint-scripts.sh
	GO=$(GO) scripts/lint-modules.sh
