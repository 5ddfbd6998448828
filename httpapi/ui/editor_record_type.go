package ui

import (
	"net/url"
	"strings"

	"consul.internal/internal/fault"
)

// recordForm holds the form fields for the data of one record type, in zone file order.
type recordForm struct {
	qtype string
	parts []recordPart
}

type recordPart struct {
	field
	quoted, optional bool
}

func recordForms(domain string) []recordForm {
	part := func(name, label, hint, value string) recordPart {
		return recordPart{field: field{Name: name, Label: label, Hint: hint, Value: value}}
	}
	lines := func(label, example string) []recordPart {
		return []recordPart{{field: field{Name: "value", Label: label, Hint: "one a line, such as " + example, Tall: true}}}
	}
	host := func(label, example string) recordPart {
		return part("value", label, "a full name, such as "+example, "")
	}
	priority := part("priority", "Priority", "the lowest is tried first", "10")
	return []recordForm{
		{"A", lines("IPv4 addresses", "10.0.0.40")},
		{"AAAA", lines("IPv6 addresses", "2001:db8::40")},
		{"ALIAS", []recordPart{host("Service, prepared query or node", "web.service."+domain)}},
		{"CNAME", []recordPart{host("Target", "www.corp.example")}},
		{"TXT", lines("Texts", "v=spf1 mx -all")},
		{"MX", []recordPart{priority, host("Mail server", "mail.corp.example")}},
		{"SRV", []recordPart{
			priority, part("weight", "Weight", "the share among targets of the same priority", "1"),
			part("port", "Port", "such as 389", ""), host("Target", "ldap.corp.example"),
		}},
		{"PTR", []recordPart{host("Host", "printer.corp.example")}},
		{"NS", lines("Name servers", "ns1.corp.example")},
		{"CAA", []recordPart{
			part("flags", "Flags", "0, or 128 if an authority must understand the tag", "0"),
			part("tag", "Tag", "issue, issuewild or iodef", "issue"),
			{field: field{Name: "value", Label: "Value", Hint: "such as letsencrypt.org"}, quoted: true},
		}},
		{"HTTPS", []recordPart{
			priority, part("value", "Target", "a full name, or a dot for the record's own name", "."),
			{field: field{Name: "parameters", Label: "Parameters", Hint: "optional, such as alpn=h2,h3 port=8443"}, optional: true},
		}},
	}
}

// recordFormOf returns the form for a type. If the type has no form, it returns the form for A records and false.
func (c *call) recordFormOf(qtype string) (recordForm, bool) {
	all := recordForms(c.domain())
	for _, form := range all {
		if form.qtype == qtype {
			return form, true
		}
	}
	return all[0], false
}

// data joins the submitted fields into the text of the records, one record per line.
func (r recordForm) data(f url.Values) (string, error) {
	var texts []string
	for _, p := range r.parts {
		typed := strings.TrimSpace(f.Get(p.Name))
		if typed == "" && !p.optional {
			return "", fault.Newf(fault.Invalid, "the field %q is empty", p.Label)
		}
		if p.quoted && !strings.HasPrefix(typed, `"`) {
			typed = `"` + typed + `"`
		}
		texts = append(texts, typed)
	}
	return strings.Join(texts, " "), nil
}

// storedField returns the field that edits all stored records of one name and type.
func (c *call) storedField(qtype string, texts []string) field {
	f := field{Name: "value", Label: "Value", Hint: "one record a line", Tall: true}
	switch form, known := c.recordFormOf(qtype); {
	case known && len(form.parts) == 1:
		f = form.parts[0].field
	case known:
		var labels []string
		for _, p := range form.parts {
			labels = append(labels, strings.ToLower(p.Label))
		}
		f.Hint += ", with spaces between: " + strings.Join(labels, ", ")
	}
	f.Value = strings.Join(texts, "\n")
	return f
}
