. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine server-2 10.0.0.2
machine server-3 10.0.0.3
init
enroll server-2,server-3 -server
voters 3
