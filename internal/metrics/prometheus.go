package metrics

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"time"
)

// ContentType is the media type of the Prometheus text format.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// quantiles are reported for each Prometheus summary, over the last ten to twenty seconds.
var quantiles = [...]struct {
	q    float64
	text string
}{{0.5, "0.5"}, {0.9, "0.9"}, {0.99, "0.99"}}

// Prometheus reports whether Prometheus output is enabled.
func (r *Registry) Prometheus() bool { return r != nil && r.retention > 0 }

// PrometheusText returns the cumulative metrics in the Prometheus text format, or nil if that
// output is disabled.
func (r *Registry) PrometheusText() []byte {
	var b bytes.Buffer
	if !r.Prometheus() {
		return nil
	}
	now := time.Now()
	kinds := map[string]kind{}
	var name, nameOf string
	for _, s := range r.visible() {
		// Gauges go stale without updates, whereas cumulative values stay valid, unless their raft peer may have departed.
		ofPeer := len(s.labels) > 0 && s.labels[0].Name == "peer_id"
		if (s.kind == gauge && s.unset()) || ((s.kind == gauge || ofPeer) && s.expired(now, r.retention)) {
			continue
		}
		if s.name != nameOf { // the series are sorted by name
			name, nameOf = promName(s.name), s.name
		}
		// Prometheus allows one type per name; the first one wins.
		if k, known := kinds[name]; !known {
			kinds[name] = s.kind
			help := helpOf(strings.TrimPrefix(s.name, r.prefix+"."))
			b.WriteString("# HELP " + name + " " + promHelp(help) + "\n# TYPE " + name + " " + s.kind.String() + "\n")
		} else if k != s.kind {
			continue
		}
		s.writeTo(&b, name, now)
	}
	r.process.write(&b, r.filter.Load())
	return b.Bytes()
}

func (s *series) writeTo(b *bytes.Buffer, name string, now time.Time) {
	s.mu.Lock()
	value, total, count, recent := s.value, s.total, s.count, s.recent(now)
	var counts *buckets
	if s.buckets != nil {
		c := *s.buckets
		counts = &c
	}
	s.mu.Unlock()
	labels := promLabels(s.labels)
	switch s.kind {
	case gauge:
		promLine(b, name, labels, value)
	case counter:
		promLine(b, name, labels, total)
	case sample:
		for _, q := range quantiles {
			with := `quantile="` + q.text + `"`
			if labels != "" {
				with = labels + "," + with
			}
			promLine(b, name, with, quantile(recent, q.q))
		}
		promLine(b, name+"_sum", labels, total)
		promLine(b, name+"_count", labels, float64(count))
	case histogram:
		writeBuckets(b, name, labels, counts, total)
	}
}

// quantile returns a quantile of sorted values, NaN if there are none.
func quantile(sorted []float32, q float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	return float64(sorted[int(math.Ceil(q*float64(len(sorted))))-1])
}

func promLine(b *bytes.Buffer, name, labels string, v float64) {
	b.WriteString(name)
	if labels != "" {
		b.WriteByte('{')
		b.WriteString(labels)
		b.WriteByte('}')
	}
	b.WriteByte(' ')
	b.Write(strconv.AppendFloat(b.AvailableBuffer(), v, 'g', -1, 64))
	b.WriteByte('\n')
}

// promName returns a valid Prometheus name: letters, digits and underscores, not
// beginning with a digit.
func promName(name string) string {
	var out []byte // most names of labels need no copy
	for i := range len(name) {
		if c := name[i]; !((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (c >= '0' && c <= '9')) {
			if out == nil {
				out = []byte(name)
			}
			out[i] = '_'
		}
	}
	if out != nil {
		name = string(out)
	}
	if name == "" || (name[0] >= '0' && name[0] <= '9') {
		return "_" + name
	}
	return name
}

var (
	labelEscape = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
	helpEscape  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
)

func promHelp(s string) string { return helpEscape.Replace(s) }

func promLabels(labels []Label) string {
	b := make([]byte, 0, 256)
	for i, l := range labels {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, promName(l.Name)...), `="`...)
		b = append(append(b, labelEscape.Replace(strings.ToValidUTF8(l.Value, "\uFFFD"))...), '"')
	}
	return string(b)
}
