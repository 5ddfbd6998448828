package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
)

// UnsupportedCases maps the recorded cases that need a feature which the product lacks to
// that feature. A key is the suite, a slash and the name of the result.
type UnsupportedCases map[string]string

// LoadUnsupported reads the unsupported cases from a JSON file.
func LoadUnsupported(name string) (UnsupportedCases, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var list []struct {
		Needs string   `json:"needs"`
		Cases []string `json:"cases"`
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&list); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	cases := UnsupportedCases{}
	for _, feature := range list {
		for _, c := range feature.Cases {
			if feature.Needs == "" {
				return nil, fmt.Errorf("%s: %s does not say which feature it needs", name, c)
			}
			cases[c] = feature.Needs
		}
	}
	return cases, nil
}

func (u UnsupportedCases) has(suite, name string) bool { return u[suite+"/"+name] != "" }

// apply changes the result of a listed case. The case is expected to differ from its
// recording, and fails if it does not, so that the list stays exact.
func (u UnsupportedCases) apply(res Result) Result {
	needs, listed := u[res.Suite+"/"+res.Name]
	switch {
	case !listed:
	case res.Outcome == Failed:
		res.Outcome, res.Reason = Unsupported, needs
	default:
		res.Outcome, res.Detail = Failed, "the case passes; remove it from testdata/unsupported.json"
	}
	return res
}
