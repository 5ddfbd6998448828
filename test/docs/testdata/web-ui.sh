. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=ui -addext subjectAltName=DNS:consul.example.com \
	-keyout consul.example.com-key.pem -out consul.example.com.pem 2>/dev/null
printf 'cacert = %s\nresolve = consul.example.com:8501:10.0.0.1\n' "$PWD/consul.example.com.pem" >>"$HOME/.curlrc"
