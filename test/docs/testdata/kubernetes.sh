. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
init
PATH=$TOP/build/kubernetes:$PATH # see scripts/kubernetes-programs.sh
install -D -t cmd/consul-kubernetes "$TOP/cmd/consul-kubernetes/manifest.yaml"
if command -v consul-kubernetes >/dev/null; then
	share consul-kubernetes kubectl
	plane=$TOP/test/interop/kubernetes/control-plane.sh
	for part in etcd apiserver; do
		"$plane" $part "$W/cluster" 6443 >"$W/$part.log" 2>&1 &
	done
	mkdir "$HOME/.kube"
	"$plane" kubeconfig "$W/cluster" 6443 admin >"$HOME/.kube/config"
	chown -R reader: "$HOME/.kube"
	until curl -k -H 'Authorization: Bearer admin' https://127.0.0.1:6443/readyz >/dev/null 2>&1; do
		kill -0 $! || { cat "$W/etcd.log" "$W/apiserver.log" && false; }
		sleep 0.2
	done
fi
