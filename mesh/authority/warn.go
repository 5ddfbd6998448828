package authority

import (
	"strings"
	"time"
	"unicode"

	"go.uber.org/zap"
)

const (
	// repeatWarning is the minimum interval between log lines for the same provider warning. A provider may repeat a warning for
	// every leaf.
	repeatWarning = time.Hour
	// maxWarnings limits the warnings that are remembered.
	maxWarnings = 64
)

// warn logs a provider warning at most once per repeatWarning. Warnings that differ only in their digits count as the same.
func (a *Authority) warn(text string) {
	key := strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
	a.mu.Lock()
	defer a.mu.Unlock()
	if at, ok := a.warned[key]; ok && time.Since(at) < repeatWarning {
		return
	}
	if a.warned == nil || len(a.warned) >= maxWarnings {
		a.warned = map[string]time.Time{}
	}
	a.warned[key] = time.Now()
	a.deps.Log.Warn("the provider of the mesh's certificate authority has a warning", zap.String("warning", text))
}
