. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
machine fra-2 10.0.0.2
machine spare 10.0.0.9
init -datacenter=fra
enroll fra-2 -server
package spare
install -o reader -m 0600 /etc/consul.token management.token
consul invite -uses=5 >/dev/null 2>&1
