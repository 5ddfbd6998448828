module consul.internal/test/interop/ui

go 1.26.7
