package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"consul.internal/internal/taglist"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	annotationPrefix = "consul.hashicorp.com/service-"
	labelRule        = "use at most 63 letters, digits and inner hyphens"
)

// Metadata that this program sets on every instance. It distinguishes the program's instances from other services on the same node.
const (
	metaSource       = "external-source"
	sourceKubernetes = "kubernetes"
	metaNamespace    = "external-k8s-ns"
	metaService      = "external-k8s-service"
)

// Metadata keys for instances that represent pods or nodes. They match the keys that consul-k8s uses.
const (
	metaRefKind = "external-k8s-ref-kind"
	metaRefName = "external-k8s-ref-name"
	metaNode    = "external-k8s-node-name"
	metaZone    = "external-k8s-topology-zone"
)

// annotations holds the service annotations that start with annotationPrefix. The keys omit the prefix.
type annotations map[string]string

// UnmarshalJSON keeps only annotations with annotationPrefix, because the rest can be large. It drops empty values, which templates
// often leave behind, except in "meta-" annotations.
func (a *annotations) UnmarshalJSON(text []byte) error {
	var all map[string]string
	err := json.Unmarshal(text, &all)
	*a = annotations{}
	for key, value := range all {
		if short, ours := strings.CutPrefix(key, annotationPrefix); ours && (value != "" || strings.HasPrefix(short, "meta-")) {
			(*a)[short] = value
		}
	}
	return err
}

func (a annotations) invalid(key, rule string) error {
	return fmt.Errorf("the annotation %s%s is %.80q: %s", annotationPrefix, key, a[key], rule)
}

// weight returns the weight of a passing instance. If the annotation is invalid, it falls back to the default weight, as consul-k8s
// does, and also returns an error.
func (a annotations) weight() (int, error) {
	weight, err := strconv.ParseUint(cmp.Or(a["weight"], "0"), 10, 16)
	switch {
	case err != nil:
		return catalog.DefaultWeights.Passing, a.invalid("weight", "it has no effect until you give a number from 1 to 65535")
	case weight == 0:
		return catalog.DefaultWeights.Passing, nil
	}
	return int(weight), nil
}

// unknown returns an error for the first annotation that has no effect.
func (a annotations) unknown() error {
	for _, key := range slices.Sorted(maps.Keys(a)) {
		if !slices.Contains([]string{"sync", "name", "port", "tags", "weight"}, key) && !strings.HasPrefix(key, "meta-") {
			return fmt.Errorf("the annotation %s%s has no effect: correct or remove it", annotationPrefix, key)
		}
	}
	return nil
}

// selects reports whether a service is to be registered.
func (r *rules) selects(s *service) (bool, error) {
	listed := func(in []string) bool { return slices.Contains(in, "*") || slices.Contains(in, s.Metadata.Namespace) }
	if !listed(r.allow) || listed(r.deny) {
		return false, nil
	}
	text, given := s.Metadata.Annotations["sync"]
	if !given {
		return r.defaultSync, nil
	}
	yes, err := strconv.ParseBool(text)
	if err != nil {
		return false, s.Metadata.Annotations.invalid("sync", "write true or false")
	}
	return yes, nil
}

// template returns what the instances of a service have in common: name, tags, metadata and weights.
func (r *rules) template(s *service) (*catalog.Service, error) {
	a := s.Metadata.Annotations
	t := &catalog.Service{Name: r.prefix + s.Metadata.Name, Tags: []string{r.tag}, Weights: catalog.DefaultWeights, Meta: map[string]string{}}
	if r.namespaceSuffix {
		t.Name += "-" + s.Metadata.Namespace
	}
	if name, given := a["name"]; given {
		if t.Name = strings.TrimSpace(name); !catalog.ValidDNSLabel(t.Name) {
			return nil, a.invalid("name", labelRule)
		}
	}
	if !catalog.ValidDNSLabel(t.Name) || catalog.EqualFold(t.Name, catalog.ServiceConsul) {
		return nil, fmt.Errorf("the name %q is reserved or too long: give another with the annotation %sname", t.Name, annotationPrefix)
	}
	if !catalog.Printable(strings.TrimSpace(a["tags"])) {
		return nil, a.invalid("tags", "remove its control characters")
	}
	for _, tag := range taglist.Split(a["tags"]) {
		if !slices.Contains(t.Tags, tag) {
			t.Tags = append(t.Tags, tag)
		}
	}
	for key, value := range a {
		if short, is := strings.CutPrefix(key, "meta-"); is {
			t.Meta[short] = value
		}
	}
	if wrong := definition.CheckMeta(t.Meta, "consul-"); len(wrong) > 0 {
		return nil, fmt.Errorf("correct the annotations %smeta-KEY: %.300s", annotationPrefix, wrong[0].Text)
	}
	given := len(t.Meta)
	t.Meta[metaSource], t.Meta[metaNamespace], t.Meta[metaService] = sourceKubernetes, s.Metadata.Namespace, s.Metadata.Name
	if len(t.Meta) != given+3 {
		return nil, errors.New("an annotation sets " + metaSource + ", " + metaNamespace + " or " + metaService + ": remove it")
	}
	return t, nil
}

// defaultPort selects the port for DNS answers. It returns either the name of a service port or an exact port number. The caller
// resolves a name, because its number depends on the kind of instance.
func defaultPort(s *service) (name string, exact int, err error) {
	text, given := s.Metadata.Annotations["port"]
	switch {
	case !given && len(s.Spec.Ports) == 0:
		return "", 0, nil
	case !given:
		return s.Spec.Ports[0].Name, 0, nil
	case slices.ContainsFunc(s.Spec.Ports, func(p port) bool { return p.Name == text }):
		return text, 0, nil
	}
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil || number == 0 {
		return "", 0, s.Metadata.Annotations.invalid("port", "give the name of one of the service's ports, or a number from 1 to 65535")
	}
	return "", int(number), nil
}
