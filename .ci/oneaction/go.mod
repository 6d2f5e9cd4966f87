module github.com/keepmesh/keepmesh/ci/oneaction

go 1.26.0

toolchain go1.26.12
