package doctor

import (
	"time"

	"consul.internal/model/dnszone"
)

// secondaryZone reports how the copying of a secondary zone goes.
func (p *checker) secondaryZone(z dnszone.Description) {
	remedy := `check the primary; "consul dns zone status ` + z.Name + `" shows the details`
	cause := z.Copy.Error
	if cause == "" {
		cause = "the leader of the primary datacenter has not reported a check"
	}
	switch z.Copy.State(time.Now()) {
	case dnszone.CopyEmpty:
		p.fault("zones", remedy, "secondary zone %s has never been copied, so its names are SERVFAIL: %s", z.Name, cause)
	case dnszone.CopyExpired:
		p.fault("zones", remedy, "secondary zone %s expired at %s, so its answers are stale: %s", z.Name, z.Copy.Expires, cause)
	case dnszone.CopyHeld:
		p.fault("zones", remedy, "a transfer of secondary zone %s is held: %s", z.Name, cause)
	case dnszone.CopyFailing:
		p.fault("zones", remedy, "secondary zone %s is not being copied, and expires at %s: %s", z.Name, z.Copy.Expires, cause)
	case dnszone.CopyOK:
		p.ok("zones", "secondary zone %s has the serial %d of its primary", z.Name, z.Serial)
	}
	if z.Copy.LeftOut > 0 {
		p.advise("zones", `correct them at the primary; "consul dns zone status `+z.Name+`" names them`,
			"secondary zone %s lacks records that a zone cannot have here: %d", z.Name, z.Copy.LeftOut)
	}
}
