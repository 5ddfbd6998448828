. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init -service=web
configure server-1 web.hcl <<<'service { name = "web" port = 80 }'
