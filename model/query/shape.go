package query

import (
	"encoding/json"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/shape"
)

// These limits bound the size of a rendered template, because each variable can expand to the whole name.
const maxVariables, maxTemplateName = 128, 4096

// CheckShape returns an error if a template from a request would cost too much to render.
func (q *Query) CheckShape() error {
	if !q.IsTemplate() {
		return nil
	}
	text, err := json.Marshal(q.Service)
	if err != nil {
		return err
	}
	if strings.Count(string(text), "${") > maxVariables || len(q.Name) > maxTemplateName {
		return fault.Newf(fault.Invalid, "a template may have at most %d variables and a name of %d bytes", maxVariables, maxTemplateName)
	}
	return shape.Regexp(q.Template.Regexp)
}
