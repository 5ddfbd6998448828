. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine proxy-1 10.0.0.11
init -service=web
enroll proxy-1 -service=web
configure server-1 web.hcl <<<'service { name = "web" port = 80 }'
configure proxy-1 web.hcl <<<'service { name = "web" port = 80 }'
