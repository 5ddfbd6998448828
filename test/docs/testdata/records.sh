. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init -service=postgres -service=front
configure server-1 services.hcl <<'HCL'
service { name = "postgres" tags = ["primary"] address = "10.0.1.1" port = 5432 }
service { name = "front" address = "10.0.2.1" port = 80 }
HCL
