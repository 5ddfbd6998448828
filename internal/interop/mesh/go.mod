module consul.internal/internal/interop/mesh

go 1.26
