. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine server-2 10.0.0.2
machine web-1 10.0.0.11
machine other 10.1.0.1
init
enroll server-2 -server
enroll web-1 -service=web
package other
configure web-1 web.hcl <<<'service { name = "web" port = 80 }'
