. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
machine web-1 10.0.0.11
init -datacenter=fra
enroll web-1
