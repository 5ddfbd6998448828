package query

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// TemplateInput supplies the values that Render substitutes into a template.
type TemplateInput struct {
	Name    string   // requested name, in the case the client used
	Segment string   // network segment of the agent; always ""
	Regexps *Regexps // optional
}

// Regexps remembers compiled regular expressions. The zero value and nil are ready for use. It is safe for concurrent use.
type Regexps struct {
	mu       sync.Mutex
	compiled map[string]*regexp.Regexp
}

func (r *Regexps) compile(text string) (re *regexp.Regexp, err error) {
	const most = 256
	if r == nil {
		return regexp.Compile(text)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if re = r.compiled[text]; re != nil {
		return re, nil
	}
	if r.compiled == nil || len(r.compiled) >= most {
		r.compiled = map[string]*regexp.Regexp{}
	}
	re, err = regexp.Compile(text)
	r.compiled[text] = re
	return re, err
}

// Compile returns an error if the query is a template that cannot be rendered.
func (q *Query) Compile() error {
	if !q.IsTemplate() {
		return nil
	}
	_, err := q.Render(TemplateInput{Name: q.Name})
	return err
}

// Render expands the template q for the requested name and returns the resulting query.
func (q *Query) Render(a TemplateInput) (*Query, error) {
	if q.Template.Type != PrefixMatch {
		return nil, fault.Newf(fault.Invalid, "Bad Template.Type '%s'", q.Template.Type)
	}
	v := values{full: a.Name, prefix: q.Name, segment: a.Segment}
	if len(a.Name) >= len(q.Name) && catalog.EqualFold(a.Name[:len(q.Name)], q.Name) {
		v.suffix = a.Name[len(q.Name):]
	}
	if q.Template.Regexp != "" {
		re, err := a.Regexps.compile(q.Template.Regexp)
		if err != nil {
			return nil, fault.Newf(fault.Invalid, "Bad Regexp: %w", err)
		}
		v.matches = re.FindStringSubmatch(a.Name)
	}
	out := q.Clone()
	if err := out.Service.interpolate(&v); err != nil {
		return nil, err
	}
	if q.Template.RemoveEmptyTags {
		out.Service.Tags = slices.DeleteFunc(out.Service.Tags, func(t string) bool { return t == "" })
	}
	return out, nil
}

// interpolate expands the variables in the strings of s in place, so s must not be shared.
func (s *Service) interpolate(v *values) error {
	r := renderer{v: v}
	r.text("Service", &s.Service)
	r.text("SamenessGroup", &s.SamenessGroup)
	r.text("Near", &s.Near)
	r.list("Failover.Datacenters", s.Failover.Datacenters)
	for i := range s.Failover.Targets {
		r.text("Failover.Targets", &s.Failover.Targets[i].Peer)
		r.text("Failover.Targets", &s.Failover.Targets[i].Datacenter)
	}
	r.list("IgnoreCheckIDs", s.IgnoreCheckIDs)
	r.list("Tags", s.Tags)
	r.table("NodeMeta", s.NodeMeta)
	r.table("ServiceMeta", s.ServiceMeta)
	return r.err
}

// renderer replaces variables and records the first error.
type renderer struct {
	v   *values
	err error
}

func (r *renderer) text(field string, s *string) {
	out, err := r.v.expand(*s)
	if err != nil {
		if r.err == nil {
			r.err = fault.Newf(fault.Invalid, "Bad format '%s' in Service.%s: %w", *s, field, err)
		}
		return
	}
	*s = out
}

func (r *renderer) list(field string, list []string) {
	for i := range list {
		r.text(field, &list[i])
	}
}

func (r *renderer) table(field string, m map[string]string) {
	for _, k := range slices.Sorted(maps.Keys(m)) {
		v := m[k]
		r.text(field, &v)
		m[k] = v
	}
}

// values holds what each template variable expands to.
type values struct {
	full, prefix, suffix, segment string
	matches                       []string
}

// expand replaces each ${...} in s with its value. The escape $${ yields a literal ${.
func (v *values) expand(s string) (string, error) {
	var b strings.Builder
	for {
		at := strings.Index(s, "${")
		if at < 0 {
			b.WriteString(s)
			return b.String(), nil
		}
		if at > 0 && s[at-1] == '$' {
			b.WriteString(s[:at-1] + "${")
			s = s[at+2:]
			continue
		}
		b.WriteString(s[:at])
		expr, rest, ok := strings.Cut(s[at+2:], "}")
		if !ok {
			return "", fmt.Errorf("the template's variable %q has no closing brace", s[at:])
		}
		val, err := v.value(strings.TrimSpace(expr))
		if err != nil {
			return "", err
		}
		b.WriteString(val)
		s = rest
	}
}

// value evaluates a template expression. A reference to a missing regexp group yields "".
func (v *values) value(expr string) (string, error) {
	switch expr {
	case "name.full":
		return v.full, nil
	case "name.prefix":
		return v.prefix, nil
	case "name.suffix":
		return v.suffix, nil
	case "agent.segment":
		return v.segment, nil
	}
	arg, ok := strings.CutPrefix(expr, "match(")
	if ok {
		arg, ok = strings.CutSuffix(arg, ")")
	}
	if !ok {
		return "", fmt.Errorf("unknown template variable %q; use name.full, name.prefix, name.suffix, match(N) or agent.segment", expr)
	}
	n, err := strconv.Atoi(strings.TrimSpace(arg))
	if err != nil {
		return "", fmt.Errorf("match needs the number of a group in the regular expression, such as match(1), not %q", arg)
	}
	if n < 0 || n >= len(v.matches) {
		return "", nil
	}
	return v.matches[n], nil
}
