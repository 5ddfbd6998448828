package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestProviders asks mocks of EC2 and Kubernetes.
func TestProviders(t *testing.T) {
	cloud := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.FormValue("Action") == "DescribeInstances" && r.FormValue("Filter.1.Name") == "tag:role":
			fmt.Fprint(w, `<DescribeInstancesResponse><reservationSet><item><reservationId>r-1</reservationId><instancesSet>
<item><instanceId>i-1</instanceId><privateIpAddress>10.0.0.1</privateIpAddress></item>
<item><instanceId>i-2</instanceId><privateIpAddress>10.0.0.2</privateIpAddress></item>
</instancesSet></item></reservationSet></DescribeInstancesResponse>`)
		case r.FormValue("labelSelector") == "app=consul":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"kind":"PodList","apiVersion":"v1","items":[{"status":{"phase":"Running","podIP":"10.0.0.3"}}]}`)
		default:
			http.Error(w, "unexpected request", http.StatusBadRequest)
		}
	}))
	defer cloud.Close()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	kubeconfig := filepath.Join(home, "kubeconfig")
	text := `{"current-context":"c","contexts":[{"name":"c","context":{"cluster":"c"}}],"clusters":[{"name":"c","cluster":{"server":"` + cloud.URL + `"}}]}`
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		in, out, errs string
		code          int
	}{
		{in: "provider=aws region=eu-west-1 tag_key=role tag_value=consul access_key_id=a secret_access_key=b endpoint=" +
			cloud.URL, out: "10.0.0.1\n10.0.0.2\n"},
		{in: `provider=k8s label_selector="app=consul" kubeconfig=` + kubeconfig + "\n", out: "10.0.0.3\n"},
		{in: "provider=none", errs: "discover: unknown provider none\n", code: 1},
	} {
		var out, errs strings.Builder
		if code := run(nil, strings.NewReader(c.in), &out, &errs); code != c.code || out.String() != c.out || errs.String() != c.errs {
			t.Errorf("%s: exit %d, %q, %q", c.in, code, out.String(), errs.String())
		}
	}
}
