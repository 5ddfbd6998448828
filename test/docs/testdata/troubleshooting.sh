. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine web-1 10.0.0.11
init
enroll web-1 -service=sms
configure web-1 sms.hcl <<<'service { name = "sms" port = 81 check { tcp = "127.0.0.1:81" interval = "1s" } }'
