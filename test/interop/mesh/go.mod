module consul.internal/test/interop/mesh

go 1.26
