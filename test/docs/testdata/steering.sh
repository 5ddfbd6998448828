. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init -service=web
configure server-1 web.hcl restart <<'HCL'
locality { region = "eu" zone = "a" }
service { name = "web" id = "web-1" address = "10.0.1.1" port = 80 meta { version = "1" } }
service { name = "web" id = "web-2" address = "10.0.2.1" port = 80 meta { version = "1" } locality { zone = "b" } }
service { name = "web" id = "web-3" address = "10.0.1.2" port = 80 meta { version = "2" } }
HCL
ready
