package main

import (
	"context"
	"encoding/json"
	"time"

	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // auth-provider in a kubeconfig
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// requestTimeout bounds a request to the API server or to the agent, except for a watch.
const requestTimeout = 20 * time.Second

// loadAccess returns the address and credentials of the cluster. If kubeconfig is "", it searches the same locations as kubectl.
func loadAccess(kubeconfig string, log *zap.Logger) (*rest.Config, error) {
	sources := clientcmd.NewDefaultClientConfigLoadingRules()
	sources.ExplicitPath = kubeconfig
	access, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(sources, nil).ClientConfig()
	if err == nil && access.AuthConfigPersister != nil {
		access.AuthConfigPersister = tokenSaver{access.AuthConfigPersister, log}
	}
	return access, err
}

// newAPIServer returns a REST client that decodes only error responses. Callers decode objects into the minimal types in
// objects.go, to save memory.
func newAPIServer(access *rest.Config) (*rest.RESTClient, error) {
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	access = rest.CopyConfig(access)
	access.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	access.UserAgent, access.WarningHandler = "consul-kubernetes", rest.NoWarnings{}
	access.QPS = -1 // no rate limit: requests are few, and each caller backs off
	return rest.UnversionedRESTClientFor(access)
}

// tokenSaver writes refreshed tokens to the kubeconfig, as kubectl does, but only logs a failed write. The file may be read-only,
// as in a mounted Secret, and an error would make the auth plugin discard the new tokens.
type tokenSaver struct {
	file rest.AuthProviderConfigPersister
	log  *zap.Logger
}

func (s tokenSaver) Persist(tokens map[string]string) error {
	if err := s.file.Persist(tokens); err != nil {
		s.log.Warn("cannot save refreshed tokens, so the next start may have none that is valid; make the kubeconfig writable", zap.Error(err))
	}
	return nil
}

// fetch sends a request to the API server and decodes the answer.
func fetch(ctx context.Context, r *rest.Request, out any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := r.Stream(ctx) // Stream does not log errors, unlike Do
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(out)
}
