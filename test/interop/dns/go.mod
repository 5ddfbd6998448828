module consul.internal/test/interop/dns

go 1.26
