package ui

import (
	"cmp"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/dnsserver"
	dnsnames "consul.internal/httpapi/dns"
)

type namesData struct {
	Name, Type string
	Types      []choice
	Off        bool
	*dnsserver.Explanation
	More int // number of instances that are not shown
}

// explainInterval is how often the explanation is updated.
const explainInterval = time.Second

// names loads the explanation of a DNS answer.
func names(c *call, pg *page) error {
	pg.Title = "DNS explain"
	d := &namesData{Name: strings.TrimSpace(c.q.Get("name")), Type: strings.ToUpper(cmp.Or(c.q.Get("type"), "A")), Off: c.DNS == nil}
	pg.Data, pg.interval = d, explainInterval
	pg.anyOrder = true // recursors return records in random order
	for _, t := range []string{"A", "AAAA", "SRV", "TXT", "ANY", "PTR", "SOA", "NS"} {
		d.Types = append(d.Types, choice{t, t, t == d.Type})
	}
	if d.Name == "" || d.Off {
		pg.static = true
		return nil
	}
	// Require agent:read, like /v1/internal/dns/explain: the result is not filtered by token.
	if err := c.Need(c.r, acl.Agent, c.Settings().NodeName, acl.Read); err != nil {
		return err
	}
	e, err := dnsnames.ExplainWithHidden(c.r, c.Base, c.DNS, d.Name, d.Type)
	if err != nil {
		return err
	}
	shownPart := *e
	shownPart.Answer = withoutID(shorten(e.Answer, outputLong*2))
	if most := c.limit(itemsPerPage); len(e.Instances) > most {
		shownPart.Instances, d.More = e.Instances[:most], len(e.Instances)-most
	}
	d.Explanation = &shownPart
	return nil
}

// withoutID removes the message ID, which differs in each answer.
func withoutID(answer string) string {
	var out []string
	for line := range strings.Lines(answer) {
		if head, _, ok := strings.Cut(line, ", id: "); ok && strings.HasPrefix(line, ";; opcode") {
			line = head + "\n"
		}
		out = append(out, line)
	}
	return strings.TrimSpace(strings.Join(out, ""))
}
