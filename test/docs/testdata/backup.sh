first server-1 10.0.0.1
. "$TOP/test/docs/testdata/deny.sh"
deny server-1
server 1 server-1
ready
