module consul.internal/test/interop/metrics

go 1.26
