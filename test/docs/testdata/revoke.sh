. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
machine web-1 10.0.0.11
machine shop-1 10.9.0.2
init -datacenter=fra
enroll web-1 -service=web
enroll shop-1 -branch=shop-12
