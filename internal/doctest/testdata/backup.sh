first server-1 10.0.0.1
. "$TOP/internal/doctest/testdata/deny.sh"
deny server-1
server 1 server-1
ready
