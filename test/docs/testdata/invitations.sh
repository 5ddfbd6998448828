. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
init -datacenter=fra
