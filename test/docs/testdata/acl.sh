. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine web-1 10.0.0.11
init
enroll web-1
