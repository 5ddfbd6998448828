module consul.internal/test/interop/dns

go 1.27

require consul.internal v0.0.0

replace consul.internal => ../../..
