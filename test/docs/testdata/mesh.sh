. "$TOP/test/docs/testdata/enrolled.sh"
first web-1 10.0.0.1
machine api-1 10.0.0.11
init -service=web
enroll api-1 -service=api
at api-1 <<<'"$TOP/scripts/demo-web.pl" 127.0.0.1:8080 "hello from api" >/dev/null 2>&1 &'
