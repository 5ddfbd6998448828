package idtoken

import (
	"maps"
	"slices"
	"strings"

	"consul.internal/acl"
)

// isVerified reports whether the value of a claim such as email_verified confirms the address. Some providers send a string.
func isVerified(mark any) bool {
	text, _ := scalarText(mark)
	return strings.EqualFold(text, "true") || text == "1"
}

// unverifiedEmails returns the addresses that the provider marks as not verified. An address without a mark is not among them, because
// some providers never send one. A nested or prefixed claim, such as /user/email, has its mark beside it or in email_verified.
func (c *Config) unverifiedEmails(all claims) (addresses []string) {
	names := slices.AppendSeq([]string{"email"}, maps.Keys(c.ClaimMappings))
	for _, name := range slices.AppendSeq(names, maps.Keys(c.ListClaimMappings)) {
		address, _ := claimAt(all, name).(string) // "" for any other type
		if address == "" || !strings.HasSuffix(name, "email") {
			continue
		}
		mark := claimAt(all, name+"_verified")
		if mark == nil && all["email"] == nil {
			mark = all["email_verified"]
		}
		if mark != nil && !isVerified(mark) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// withholdEmails removes each variable that contains one of the addresses from p. It compares values, because providers repeat the
// address in claims such as preferred_username.
func withholdEmails(p *acl.VerifiedIdentity, addresses []string) {
	isAddress := func(text string) bool {
		return slices.ContainsFunc(addresses, func(address string) bool { return strings.EqualFold(address, text) })
	}
	for name, text := range p.Value {
		if isAddress(text) {
			delete(p.Value, name)
			p.Unknown["value."+name] = acl.ErrUnverifiedEmail
		}
	}
	for name, items := range p.List {
		if slices.ContainsFunc(items, isAddress) {
			delete(p.List, name)
			p.Unknown["list."+name] = acl.ErrUnverifiedEmail
		}
	}
}

// mapsUnmarkedEmail reports whether binding rules can read the address in all, and all does not say whether it is verified.
func (c *Config) mapsUnmarkedEmail(all claims) bool {
	if all["email_verified"] != nil {
		return false
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.ClaimMappings)), maps.Keys(c.ListClaimMappings))
	return slices.ContainsFunc(names, func(name string) bool {
		text, _ := claimAt(all, name).(string) // "" for any other type
		return strings.EqualFold(text, all.text("email"))
	})
}
