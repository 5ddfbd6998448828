package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/definition"
)

func configOf(t *testing.T, flags ...string) *config {
	t.Helper()
	cfg, err := parseConfig(flags, func(string) string { return "" }, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func decode[T object](t *testing.T, texts ...string) map[objectName]*T {
	t.Helper()
	all := map[objectName]*T{}
	for _, text := range texts {
		o := new(T)
		if err := json.Unmarshal([]byte(text), o); err != nil {
			t.Fatal(text, err)
		}
		all[(*o).id()] = o
	}
	return all
}

// shop returns a cluster with the service shop/web. In its annotations, "@" is short for their prefix.
func shop(t *testing.T, spec, annotations string) cluster {
	const slice = `{"metadata":{"name":%q,"namespace":%q,"labels":{"kubernetes.io/service-name":"web"}},"ports":[%s],"endpoints":[%s]}`
	const ports = `{"name":"admin","port":9090},{"name":"http","port":8080}`
	return cluster{
		decode[service](t, fmt.Sprintf(`{"metadata":{"name":"web","namespace":"shop","annotations":{%s}},
			"spec":{"ports":[{"name":"http","port":80,"nodePort":30080},{"name":"admin","port":90,"nodePort":30090}],%s},
			"status":{"loadBalancer":{"ingress":[{"hostname":"lb.example"}]}}}`, strings.ReplaceAll(annotations, "@", annotationPrefix), spec)),
		decode[endpointSlice](t,
			fmt.Sprintf(slice, "a", "shop", ports, `{"addresses":["10.1.0.1"],"nodeName":"n1","zone":"a","targetRef":{"kind":"Pod","name":"web-1"}},
				{"addresses":["10.1.0.2"],"nodeName":"n2","conditions":{"ready":false}},
				{"addresses":["10.1.0.3"],"nodeName":"n2","conditions":{"ready":true,"terminating":true}},{"addresses":[]}`),
			fmt.Sprintf(slice, "b", "shop", ports, `{"addresses":["10.1.0.1"],"nodeName":"n1","conditions":{"ready":false}}`),
			fmt.Sprintf(slice, "c", "shop", `{"name":"other"}`, `{"addresses":["10.1.0.4"],"conditions":{"ready":false}}`),
			fmt.Sprintf(slice, "a", "other", ports, `{"addresses":["10.9.9.9"]}`)),
		decode[node](t,
			`{"metadata":{"name":"n1","labels":{"topology.kubernetes.io/region":"eu"}},
				"status":{"addresses":[{"type":"InternalIP","address":"10.0.0.1"},{"type":"ExternalIP","address":"192.0.2.1"}]}}`,
			`{"metadata":{"name":"n2","labels":{"topology.kubernetes.io/zone":"b"}},
				"status":{"addresses":[{"type":"InternalIP","address":"10.0.0.2"}]}}`),
	}
}

func TestTranslate(t *testing.T) {
	const (
		clusterIP, nodePort, balancer = `"type":"ClusterIP"`, `"type":"NodePort"`, `"type":"LoadBalancer"`
		pods                          = "web 10.1.0.1:8080 passing, web 10.1.0.2:8080 critical"
	)
	for _, tt := range []struct {
		spec, annotations, flags string
		want, problem            string
		kept                     bool
	}{
		{spec: clusterIP, want: pods},
		{spec: clusterIP + `,"clusterIP":"None"`, want: pods},
		{spec: clusterIP, flags: "-sync-clusterip-services=false"},
		{spec: clusterIP + `,"externalIPs":["192.0.2.7"]`, flags: "-sync-clusterip-services=false"},
		{spec: nodePort, want: "web 10.0.0.2:30080 critical, web 192.0.2.1:30080 passing"},
		{spec: nodePort, flags: "-node-port-sync-type=InternalOnly", want: "web 10.0.0.1:30080 passing, web 10.0.0.2:30080 critical"},
		{spec: nodePort, flags: "-node-port-sync-type=ExternalOnly", want: "web 192.0.2.1:30080 passing", problem: "node n2 is left out"},
		{spec: balancer, want: "web lb.example:80 passing"},
		{spec: balancer, flags: "-sync-lb-services-endpoints", want: pods},
		{spec: balancer + `,"externalIPs":["192.0.2.7"]`, annotations: `"@port":"admin"`, want: "web 192.0.2.7:90 passing"},
		{spec: clusterIP + `,"ports":[{"name":"new","port":1},{"name":"http","port":80}]`, want: pods},
		{spec: clusterIP + `,"ports":[{"name":"renamed","port":90}]`, want: "web 10.1.0.1:9090 passing, web 10.1.0.2:9090 critical"},
		{spec: clusterIP + `,"ports":[{"name":"new","port":1},{"name":"http","port":80}]`, annotations: `"@port":"new"`, problem: "left out"},
		{spec: `"type":"ExternalName"`},
		{spec: `"type":"ExternalName"`, annotations: `"@sync":"true"`, problem: "type ExternalName"},
		{spec: clusterIP + `,"ports":[]`, want: "web 10.1.0.1:0 passing, web 10.1.0.2:0 critical, web 10.1.0.4:0 critical"},

		{spec: clusterIP, annotations: `"@sync":"false","@port":"none"`},
		{spec: clusterIP, flags: "-k8s-default-sync=false"},
		{spec: clusterIP, flags: "-k8s-default-sync=false", annotations: `"@sync":"true"`, want: pods},
		{spec: clusterIP, flags: "-deny-k8s-namespace=shop", annotations: `"@sync":"true"`},
		{spec: clusterIP, flags: "-allow-k8s-namespace=a,b"},
		{spec: balancer, flags: "-add-k8s-namespace-suffix -consul-service-prefix=k-", want: "k-web-shop lb.example:80 passing"},
		{spec: balancer, flags: "-add-k8s-namespace-suffix", annotations: `"@name":"www"`, want: "www lb.example:80 passing"},
		{spec: balancer, annotations: `"@port":"8443"`, want: "web lb.example:8443 passing"},
		{spec: balancer, annotations: `"@port":"90"`, want: "web lb.example:90 passing"},
		{spec: clusterIP, annotations: `"@tag":"a"`, want: pods, problem: "service-tag has no effect"},
		{spec: clusterIP, annotations: `"@weight":"0"`, want: pods},
		{spec: clusterIP, annotations: `"@weight":"","@port":"","@name":"","@sync":""`, want: pods},
		{spec: clusterIP, annotations: `"@weight":"heavy"`, want: pods, problem: "service-weight is"},

		{spec: clusterIP, annotations: `"@sync":"perhaps"`, problem: `service-sync is "perhaps"`, kept: true},
		{spec: clusterIP, annotations: `"@name":"a b"`, problem: `service-name is "a b"`, kept: true},
		{spec: clusterIP, annotations: `"@name":"Consul"`, problem: "is reserved", kept: true},
		{spec: clusterIP, annotations: `"@port":"65536"`, problem: "service-port is", kept: true},
		{spec: clusterIP, annotations: `"@port":"https"`, problem: "service-port is", kept: true},
		{spec: clusterIP, annotations: `"@tags":"a\nb"`, problem: "service-tags is", kept: true},
		{spec: clusterIP, annotations: `"@meta-a.b":"c"`, problem: "invalid characters", kept: true},
		{spec: clusterIP, annotations: `"@meta-consul-followed":"stale"`, problem: "reserved", kept: true},
		{spec: clusterIP, annotations: `"@meta-external-k8s-ns":"other"`, problem: "an annotation sets", kept: true},
	} {
		list, err := configOf(t, strings.Fields(tt.flags)...).translate(shop(t, tt.spec, tt.annotations))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, id := range slices.Sorted(maps.Keys(list.Wanted)) {
			i := list.Wanted[id]
			got = append(got, fmt.Sprintf("%s %s:%d %s", i.Name, i.Address, i.Port, i.status))
			if err := i.Ports.Validate(i.Port); err != nil || i.Weights.Passing != 1 {
				t.Errorf("%+v: %v, weights %v", tt, err, i.Weights)
			}
		}
		problem := list.Problems["service shop/web"]
		if strings.Join(got, ", ") != tt.want || (problem == nil) != (tt.problem == "") || !strings.Contains(fmt.Sprint(problem), tt.problem) {
			t.Errorf("%+v: got %q and %v", tt, got, problem)
		}
		former, _ := configOf(t).translate(shop(t, clusterIP, ""))
		for id, i := range former.Wanted {
			if list.Keep(id, i) != (tt.kept && i.Address == "10.1.0.1") { // the other pods are not ready
				t.Errorf("%+v: the former instances are not treated so", tt)
			}
		}
	}
}

func TestInvalidServiceKeepsOnlyReadyInstances(t *testing.T) {
	for _, spec := range []string{`"type":"ClusterIP"`, `"type":"NodePort"`, `"type":"LoadBalancer"`, `"externalIPs":["192.0.2.9"]`} {
		former, _ := configOf(t).translate(shop(t, spec, ""))
		invalid := shop(t, spec, `"@port":"0"`)
		withPods, _ := configOf(t).translate(invalid)
		invalid.slices = nil
		without, _ := configOf(t).translate(invalid)
		if len(former.Wanted) == 0 {
			t.Fatalf("%s has no instance", spec)
		}
		for id, i := range former.Wanted {
			if withPods.Keep(id, i) != (i.status == "passing") || without.Keep(id, i) {
				t.Errorf("%s: %s is %s, and is kept: %v; without pods: %v", spec, id, i.status, withPods.Keep(id, i), without.Keep(id, i))
			}
		}
	}
}

func TestInstanceFields(t *testing.T) {
	const annotated = `"@tags":"v1, k8s,a\\,b","@weight":"7","@meta-team":"a","@port":"admin","x":"y"`
	list, err := configOf(t).translate(shop(t, `"type":"ClusterIP"`, annotated))
	i, other := list.Wanted["shop_web_10.1.0.1_9090"], list.Wanted["shop_web_10.1.0.2_9090"]
	if err != nil || i.Service == nil || other.Service == nil {
		t.Fatal(list, err)
	}
	const want = "[k8s v1 a,b] {7 1} [{http 8080 false} {admin 9090 true}] &{eu a} &{ b} " +
		"map[external-k8s-node-name:n1 external-k8s-ns:shop external-k8s-ref-kind:Pod external-k8s-ref-name:web-1 " +
		"external-k8s-service:web external-k8s-topology-zone:a external-source:kubernetes port-admin:9090 port-http:8080 team:a]"
	if got := fmt.Sprint(i.Tags, i.Weights, i.Ports, i.Locality, other.Locality, i.Meta); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// TestMetadataOfPodsYields checks that annotations keep their keys, and all the room that the catalog has.
func TestMetadataOfPodsYields(t *testing.T) {
	annotations := `"@meta-` + metaRefKind + `":"mine"`
	for i := range maxMetaPairs - 7 {
		annotations += fmt.Sprintf(`,"@meta-k%d":""`, i)
	}
	list, _ := configOf(t).translate(shop(t, `"type":"ClusterIP"`, annotations))
	meta := list.Wanted["shop_web_10.1.0.1_8080"].Meta
	if wrong := definition.CheckMeta(meta, ""); len(wrong) > 0 || meta[metaRefKind] != "mine" || meta[metaRefName] != "web-1" {
		t.Errorf("CheckMeta(%v) = %v, want valid metadata that refers to kind mine and name web-1", meta, wrong)
	}
}

func TestNodePortFamilies(t *testing.T) {
	for families, want := range map[string]string{
		`"IPv4"`: "10.0.0.1 192.0.2.2", `"IPv6"`: "fd00::1", `"IPv6","IPv4"`: "10.0.0.1 192.0.2.2 fd00::1",
	} {
		c := shop(t, `"type":"NodePort","ipFamilies":[`+families+`]`, "")
		c.slices[objectName{"shop", "b"}].Endpoints = []endpoint{
			{Addresses: []string{"fd01::1"}, NodeName: "n1"}, {Addresses: []string{"fd01::2"}, NodeName: "n2"},
		}
		c.nodes = decode[node](t,
			`{"metadata":{"name":"n1"},"status":{"addresses":[{"type":"ExternalIP","address":"fd00::1"},{"type":"InternalIP","address":"10.0.0.1"}]}}`,
			`{"metadata":{"name":"n2"},"status":{"addresses":[{"type":"ExternalIP","address":"192.0.2.2"}]}}`)
		list, _ := configOf(t).translate(c)
		var got []string
		for _, i := range list.Wanted {
			got = append(got, i.Address)
		}
		problem := fmt.Sprint(list.Problems)
		if slices.Sort(got); strings.Join(got, " ") != want || strings.Contains(problem, "no IPv6 address") != strings.Contains(families, "6") {
			t.Errorf("families %s: addresses = %v, problems = %s; want %q, and a problem only with IPv6", families, got, problem, want)
		}
	}
}

func TestWrongFlags(t *testing.T) {
	for _, flag := range []string{
		"-consul-node-name=a.b", "-consul-k8s-tag=", "-consul-service-prefix=_", "-critical-after=5s", "-lease=a",
		"-node-port-sync-type=any", "-deny-k8s-namespace=kube-*", "-http-addr=ftp://a", "false",
	} {
		name, _, _ := strings.Cut(flag, "=")
		if _, err := parseConfig([]string{flag}, func(string) string { return "" }, io.Discard); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("parseConfig(%s) = %v, want an error that names the flag", flag, err)
		}
	}
}
