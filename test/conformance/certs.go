package conformance

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// CertsExpect describes the PEM certificates expected in a response body ("$") or in one of its
// JSON fields.
type CertsExpect struct {
	Path   string          `json:"path"`
	Fields json.RawMessage `json:"fields"` // a list, with an object for each certificate
}

func (x *scriptRun) certsDiff(want CertsExpect, body []byte) string {
	if doc, err := decodeJSON(body); err == nil {
		body = []byte(jsonPath(doc, want.Path))
	}
	described := []any{}
	for block, rest := pem.Decode(body); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return err.Error()
		}
		described = append(described, describeCert(c))
	}
	raw, _ := json.Marshal(described) // plain values always encode
	got, _ := decodeJSON(raw)
	wanted, err := decodeJSON(want.Fields)
	if err != nil {
		return "the recorded " + err.Error()
	}
	m := JSONMatcher{Expand: x.vars.Expand}
	return m.Match(wanted, got)
}

// withoutUsages returns a copy of body whose certificates lack some key usages. None of them may be the first of its list.
func withoutUsages(body *BodyExpect, usages []string) *BodyExpect {
	if body == nil || len(usages) == 0 {
		return body
	}
	out, unwanted := *body, regexp.MustCompile(`,\s*"(`+strings.Join(usages, "|")+`)"`)
	out.Certs = nil
	for _, c := range body.Certs {
		out.Certs = append(out.Certs, CertsExpect{c.Path, unwanted.ReplaceAll(c.Fields, nil)})
	}
	return &out
}

// describeCert returns a certificate in the form of the recordings, which omit empty lists.
func describeCert(c *x509.Certificate) map[string]any {
	out := map[string]any{
		"Version": c.Version, "Subject": c.Subject.String(), "Issuer": c.Issuer.String(),
		"SignatureAlgorithm": c.SignatureAlgorithm.String(),
		"IsCA":               c.IsCA, "BasicConstraints": c.BasicConstraintsValid,
		"ValidSeconds":   int64(c.NotAfter.Sub(c.NotBefore).Seconds()),
		"AuthorityKeyID": len(c.AuthorityKeyId) > 0, "SubjectKeyID": len(c.SubjectKeyId) > 0,
		"SANCritical": slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Critical && e.Id.String() == "2.5.29.17" }),
	}
	add := func(list, item string) {
		have, _ := out[list].([]string)
		out[list] = append(have, item)
	}
	switch key := c.PublicKey.(type) {
	case *ecdsa.PublicKey:
		out["Key"] = "EC " + key.Params().Name
	case *rsa.PublicKey:
		out["Key"] = fmt.Sprint("RSA ", key.N.BitLen())
	}
	for bit, name := range []string{"DigitalSignature", "ContentCommitment",
		"KeyEncipherment", "DataEncipherment", "KeyAgreement", "CertSign", "CRLSign"} {
		if c.KeyUsage&(1<<bit) != 0 {
			add("KeyUsage", name)
		}
	}
	for _, usage := range c.ExtKeyUsage {
		add("ExtKeyUsage",
			map[x509.ExtKeyUsage]string{x509.ExtKeyUsageClientAuth: "ClientAuth", x509.ExtKeyUsageServerAuth: "ServerAuth"}[usage])
	}
	for _, u := range c.URIs {
		add("URIs", u.String())
	}
	for _, name := range c.DNSNames {
		add("DNSNames", name)
	}
	return out
}
