. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine web-1 10.0.0.11
init
enroll web-1 -service=web
at web-1 <<<'"$TOP/scripts/demo-web.pl" 127.0.0.1:8080 ok >/dev/null 2>&1 &'
