package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/hclconf"
)

// flagHint returns advice for the flag package's error about an unknown flag, or "".
func (c *Command) flagHint(err error) string {
	name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -") // the error has no type
	var names []string
	c.Flags.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	switch near := hclconf.Nearest(name, names); {
	case !unknown:
	case slices.Contains([]string{"json", "o", "output"}, name) && slices.Contains(names, "format"):
		return "For JSON, use -format=json."
	case name == "json":
		return "This command has no flag for JSON output."
	case name == "dc" && slices.Contains(names, "datacenter"):
		return "Did you mean -datacenter?"
	case near != "":
		return "Did you mean -" + near + "?"
	}
	return ""
}

// noPath is the agent's whole answer for a datacenter that it does not know. Other clients match this text too.
const noPath = "No path to datacenter"

// IsUnknownDatacenter reports whether a request has failed because the servers do not know its datacenter.
func IsUnknownDatacenter(err error) bool {
	status, _ := errors.AsType[api.StatusError](err)
	return strings.TrimSpace(status.Body) == noPath
}

// UnknownDatacenter returns a message with the likely spelling if known lacks the name, and "" otherwise.
func UnknownDatacenter(name string, known []string) string {
	const maxListed = 20
	if len(known) == 0 || slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) {
		return ""
	}
	text := fmt.Sprintf("The servers know no datacenter named %q.", name)
	if near := nearestName(strings.ToLower(name), known); near != "" {
		text += fmt.Sprintf(" Did you mean %q?", near)
	}
	if len(known) > maxListed {
		return text + ` "consul catalog datacenters" lists those that they know.`
	}
	return text + " They know " + escape(strings.Join(slices.Sorted(slices.Values(known)), ", "), false) + "."
}

// nearestName returns the known name that is closest to name. It prefers a name with the same letters, because two swapped
// letters in a short name exceed the edit distance that hclconf.Nearest allows.
func nearestName(name string, known []string) string {
	letters := func(s string) []rune { return slices.Sorted(slices.Values([]rune(s))) }
	if i := slices.IndexFunc(known, func(k string) bool { return slices.Equal(letters(k), letters(name)) }); i >= 0 {
		return known[i]
	}
	return hclconf.Nearest(name, known)
}

// datacenterNoter is a transport that notes the next step when a request names an unknown datacenter. App.Fail prints that step.
type datacenterNoter struct {
	http.RoundTripper
	c *Command
}

func (n datacenterNoter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := n.RoundTripper.RoundTrip(r)
	name := r.URL.Query().Get("dc")
	if err != nil || resp.StatusCode != http.StatusInternalServerError || name == "" {
		return resp, err
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalText)) // the command reports what has arrived
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	if !bytes.HasSuffix(bytes.TrimSpace(body), []byte(noPath)) {
		return resp, nil
	}
	if next := UnknownDatacenter(name, n.datacenters(r)); next != "" {
		n.c.refusals.add(refusal{noPath, next})
	}
	return resp, nil
}

// datacenters asks the agent of r for the known datacenters, which needs no token. It returns nil after an error.
func (n datacenterNoter) datacenters(r *http.Request) (known []string) {
	at := *r.URL
	prefix, _, _ := strings.Cut(at.Path, "/v1/")
	at.Path, at.RawPath, at.RawQuery = prefix+"/v1/catalog/datacenters", "", ""
	list, err := http.NewRequestWithContext(r.Context(), http.MethodGet, at.String(), nil)
	if err != nil {
		return nil
	}
	list.Header = r.Header.Clone()
	resp, err := n.RoundTripper.RoundTrip(list)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	_ = json.NewDecoder(resp.Body).Decode(&known) // the body of an error is no list
	return known
}
