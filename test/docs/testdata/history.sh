. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init -service=postgres
configure server-1 postgres.hcl <<<'service { name = "postgres" tags = ["primary"] address = "10.0.1.1" port = 5432 }'
