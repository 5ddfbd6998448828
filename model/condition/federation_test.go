package condition

import "testing"

// TestHoldExplainsRefusedLink checks the links of a hub that holds a branch. A refused link has no verified datacenter.
func TestHoldExplainsRefusedLink(t *testing.T) {
	hold := List{{Problem: ChangesUnconfirmed.About("shop")}}
	for datacenter, want := range map[string]Code{"": ChangesUnconfirmed.Code, "shop": ChangesUnconfirmed.Code, "other": ""} {
		o := Overview{Problems: []ReportedProblem{{FederationProblem: FederationProblem{Code: LinkFails.Code, Datacenter: datacenter}}}}
		if got := hold.CauseOf(o.Conditions()[0].Problem); got != want {
			t.Errorf("the cause of the link of %q is %q, want %q", datacenter, got, want)
		}
	}
}

func TestHoldExplainsUncheckedTokens(t *testing.T) {
	if got := (List{{Problem: RootWithheld}}).CauseOf(AgentTokensUnchecked); got != RootWithheld.Code {
		t.Errorf("the cause of unchecked tokens is %q, want %q", got, RootWithheld.Code)
	}
}

func TestAdviceIsGivenOnce(t *testing.T) {
	for code, want := range map[Code]string{SiteMissing.Code: "it fails", "of-a-later-release": "it fails: repair it"} {
		p := FederationProblem{Code: code, Text: "it fails"}.Advising(": repair it")
		if got := (&Overview{Problems: []ReportedProblem{{FederationProblem: p}}}).Conditions()[0].Text; got != want {
			t.Errorf("the condition of %s has the text %q, want %q", code, got, want)
		}
	}
}
