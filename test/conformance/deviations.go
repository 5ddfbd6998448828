package conformance

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// Deviation lists recorded cases that the project deliberately answers differently. The fields
// in Expect override the recorded ones and the case must still pass, so a deviation is tested
// like any other case.
type Deviation struct {
	Suite string   `json:"suite"` // dns, http or cli
	File  string   `json:"file"`
	Cases []string `json:"cases"` // IDs of DNS cases, or names of steps
	Why   string   `json:"why"`
	// Demanded names the requirement that justifies the difference. It must be set unless the
	// cases are recorded as quirks.
	Demanded string         `json:"demanded"`
	Expect   map[string]any `json:"expect"`
	// WithoutUsages lists key usages that the recorded certificates have and ours must lack.
	WithoutUsages []string `json:"without_usages"`
	// AnyOrder accepts the answers of a DNS case in any order.
	AnyOrder bool `json:"any_order"`
}

// Deviations holds all deviations, indexed by case.
type Deviations struct{ byCase map[string]*Deviation }

// LoadDeviations reads the deviations from a JSON file.
func LoadDeviations(name string) (*Deviations, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var list []*Deviation
	dec := json.NewDecoder(strings.NewReader(string(raw)))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&list); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	d := &Deviations{byCase: map[string]*Deviation{}}
	for _, dev := range list {
		if dev.Why == "" || (len(dev.Expect)+len(dev.WithoutUsages) == 0 && !dev.AnyOrder) || len(dev.Cases) == 0 {
			return nil, fmt.Errorf("%s: %s %s: why, cases and expect are needed", name, dev.Suite, dev.File)
		}
		for _, c := range dev.Cases {
			key := dev.Suite + "/" + dev.File + "/" + c
			if d.byCase[key] != nil {
				return nil, fmt.Errorf("%s: %s is listed twice", name, key)
			}
			d.byCase[key] = dev
		}
	}
	return d, nil
}

// Find returns the deviation of a case, or nil.
func (d *Deviations) Find(suite, file, name string) *Deviation {
	return d.byCase[suite+"/"+file+"/"+name]
}

// overlay returns the recorded expectation, overridden by the fields in dev.Expect.
func overlay[T any](recorded T, dev *Deviation) (T, error) {
	raw, err := json.Marshal(dev.Expect)
	if err == nil {
		err = json.Unmarshal(raw, &recorded)
	}
	return recorded, err
}
