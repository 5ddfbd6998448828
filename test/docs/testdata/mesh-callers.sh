first server-1 10.0.0.1
server 1 server-1
ready
"$TOP/scripts/demo-web.pl" 127.0.0.1:8080 "hello from api" >/dev/null 2>&1 &
