package configs

import (
	"errors"
	"fmt"
	"time"

	"consul.internal/agent/watches"
	"consul.internal/internal/client/watch"
	"consul.internal/internal/hclconf"
)

// watchFile is the decoded form of a "watches" block.
type watchFile struct {
	Pos         hclconf.Range `hcl:",range"`
	Type        string        `hcl:"type" doc:"key, keyprefix, services, nodes, service, checks, event, connect_roots or connect_leaf"`
	Datacenter  string        `hcl:"datacenter" doc:"datacenter to query; default is the agent's"`
	Token       string        `hcl:"token" doc:"ACL token for the query; if unset, the agent's default token is used"`
	Stale       bool          `hcl:"stale" doc:"let any server answer"`
	Key         string        `hcl:"key" doc:"key, for type key"`
	Prefix      string        `hcl:"prefix" doc:"key prefix, for type keyprefix"`
	Service     string        `hcl:"service" doc:"service, for types service and checks"`
	Tag         any           `hcl:"tag" doc:"tag or list of tags that instances must have, for type service"`
	PassingOnly bool          `hcl:"passingonly" doc:"include only instances that pass all checks, for type service"`
	State       string        `hcl:"state" doc:"check status, for type checks"`
	Name        string        `hcl:"name" doc:"event name, for type event"`
	Filter      string        `hcl:"filter" doc:"filter expression, for types services, nodes, service and checks"`
	HandlerType string        `hcl:"handler_type" doc:"script (the default) or http"`
	Handler     string        `hcl:"handler" doc:"handler command to run in a shell; deprecated in favor of args"`
	Args        []string      `hcl:"args" doc:"handler command and its arguments"`
	HTTP        *watchURLFile `hcl:"http_handler_config" doc:"request settings for handler_type http"`
}

// watchURLFile is the decoded form of a watch's http_handler_config block.
type watchURLFile struct {
	Path          string              `hcl:"path" doc:"URL to send the result to"`
	Method        string              `hcl:"method" doc:"HTTP method; default is POST"`
	Header        map[string][]string `hcl:"header" doc:"headers to send"`
	Timeout       *time.Duration      `hcl:"timeout" doc:"request timeout; default is 10s"`
	TLSSkipVerify bool                `hcl:"tls_skip_verify" doc:"do not verify the server's certificate"`
}

// watches validates and returns the configured watches.
func (r *resolver) watches() []watches.Watch {
	var out []watches.Watch
	for i := range r.f.Watches {
		f := &r.f.Watches[i]
		w, err := watchOf(f)
		if err != nil {
			r.errorf("", "%s: watches[%d]: %s", hclconf.Place(f.Pos), i, err)
		}
		if f.Handler != "" && err == nil {
			r.warnf("", "%s: watches[%d]: 'handler' has been deprecated: use 'args' instead", hclconf.Place(f.Pos), i)
		}
		out = append(out, w)
	}
	return out
}

func watchOf(f *watchFile) (watches.Watch, error) {
	w := watches.Watch{Query: watch.Query{
		Type: f.Type, Datacenter: f.Datacenter, Token: f.Token, Stale: f.Stale, Key: f.Key, Prefix: f.Prefix, Service: f.Service,
		PassingOnly: f.PassingOnly, State: f.State, Name: f.Name, Filter: f.Filter,
	}}
	var err error
	if w.Query.Tags, err = tagList(f.Tag); err != nil {
		return w, err
	}
	if err := w.Query.Check(); err != nil {
		return w, err
	}
	switch {
	case f.HandlerType == "http" && f.HTTP == nil:
		return w, errors.New("handler_type 'http' requires 'http_handler_config' to be set")
	case f.HandlerType == "http" && f.HTTP.Path == "":
		return w, errors.New("http_handler_config requires 'path' to be set")
	case f.HandlerType == "http":
		var timeout time.Duration
		if f.HTTP.Timeout != nil {
			timeout = *f.HTTP.Timeout
		}
		w.URL = &watch.URL{
			Path: f.HTTP.Path, Method: f.HTTP.Method, Header: f.HTTP.Header, Timeout: timeout, TLSSkipVerify: f.HTTP.TLSSkipVerify,
		}
	case f.HandlerType != "" && f.HandlerType != "script":
		return w, fmt.Errorf("the watch has an unknown handler_type %q: use script or http", f.HandlerType)
	case f.HTTP != nil:
		return w, errors.New("the watch has http_handler_config, which needs handler_type = \"http\"")
	case f.Handler != "" && len(f.Args) > 0:
		return w, errors.New("only one of 'handler' and 'args' may be set in a watch")
	case f.Handler != "":
		w.Args = watch.Shell(f.Handler)
	case len(f.Args) > 0:
		w.Args = f.Args
	default:
		return w, errors.New("the watch has no handler: set 'args', or handler_type 'http'")
	}
	return w, nil
}

// tagList converts v, a string or a list of strings, to a slice of tags.
func tagList(v any) ([]string, error) {
	wrong := errors.New("the tag of a watch must be a string or a list of strings")
	switch v := v.(type) {
	case nil:
		return nil, nil
	case string:
		return []string{v}, nil
	case []any:
		var out []string
		for _, x := range v {
			s, ok := x.(string)
			if !ok {
				return nil, wrong
			}
			out = append(out, s)
		}
		return out, nil
	}
	return nil, wrong
}
