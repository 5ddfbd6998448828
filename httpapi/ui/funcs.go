package ui

import (
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"consul.internal/model/catalog/summary"
)

// briefID is how many characters of a UUID a list shows.
const briefID = 8

func text(n int) string { return strconv.Itoa(n) }

func number(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0
	}
	return n
}

// funcs returns the helper functions available to page templates.
func (a *app) funcs() template.FuncMap {
	return template.FuncMap{
		"link":    a.link,
		"key":     a.keyLink,
		"asset":   func(name string) string { return a.path + ".static/" + a.version + "/" + name },
		"files":   func(extension string) []string { return a.files[extension] },
		"short":   func(s string) string { return shorten(s, shortText) },
		"percent": func(part float64) string { return fmt.Sprintf("%.3g%%", 100*part) },
		"brief":   func(id string) string { return id[:min(len(id), briefID)] },
		"pairs":   pairs,
		"when":    when,
		"rtt":     rtt,
		"health":  healthHTML,
		"check":   checkTitle,
		"drain":   drainTitle,
		"few":     few,
		"count":   count,
		"size":    byteSize[int],
		"volume":  byteSize[uint64],
		"tabs":    accessSections,
		"output":  func(s string) string { return shorten(plainText(s), outputShort) },
		"stamp":   func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"rowKey":  func(parts ...any) string { return sum(fmt.Appendln(nil, parts...)) },
		"query":   func(k, v string) string { return "?" + url.Values{k: {v}}.Encode() },
	}
}

// shorten truncates s to the given byte limit at a rune boundary, adding an ellipsis if anything
// was removed.
func shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	cut := most
	for cut > 0 && !utf8.RuneStart(s[cut]) {
		cut--
	}
	return strings.ToValidUTF8(s[:cut], "�") + "…"
}

// plainText returns a program's output without its terminal codes for colours, cursor movement, titles and links (ECMA-48).
func plainText(output string) string {
	var b strings.Builder
	for {
		text, code, found := strings.Cut(output, "\x1b")
		if b.WriteString(text); !found {
			return strings.TrimSpace(b.String())
		}
		first, last := '0', '~' // the range of characters that end the escape sequence
		switch {
		case strings.HasPrefix(code, "["):
			code, first = code[1:], '@'
		case strings.HasPrefix(code, "]"): // an OSC sequence, which ends with BEL or at the next ESC
			end := strings.IndexAny(code+"\a", "\a\x1b")
			output = strings.TrimPrefix(code[end:], "\a")
			continue
		}
		end := strings.IndexFunc(code+"~", func(r rune) bool { return r >= first && r <= last })
		output = code[min(end+1, len(code)):]
	}
}

type pair struct{ Key, Value string }

// pairs returns up to metaShown entries of m, sorted by key, followed by a count of any omitted.
func pairs(m map[string]string) []pair {
	var out []pair
	for _, k := range slices.Sorted(maps.Keys(m)) {
		if len(out) == metaShown {
			out = append(out, pair{"…", fmt.Sprintf("and %d more", len(m)-metaShown)})
			break
		}
		out = append(out, pair{shorten(k, shortText), shorten(m[k], shortText)})
	}
	return out
}

func when(t time.Time) string {
	if t.IsZero() {
		return "–"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

// rtt formats a round-trip time in milliseconds.
func rtt(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	switch {
	case ms < 0.005:
		return "< 0.01 ms"
	case ms < 10:
		return strconv.FormatFloat(ms, 'f', 2, 64) + " ms"
	}
	return strconv.FormatFloat(ms, 'f', 0, 64) + " ms"
}

// byteSize formats a number of bytes.
func byteSize[T int | uint64](n T) string {
	size, unit := float64(n), "B"
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size >= 1024 {
			size, unit = size/1024, larger
		}
	}
	return strings.TrimSuffix(strconv.FormatFloat(size, 'f', 1, 64), ".0") + " " + unit
}

// count formats n followed by noun, pluralized as needed, as in "2 nodes".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return text(n) + " " + noun
}

// few returns the first tagsShown names along with the total count.
func few(all []string) summary.Names {
	return summary.Names{First: all[:min(len(all), tagsShown)], Count: len(all)}
}

// themeCookie names the cookie in which the page's script stores the theme, "light" or "dark".
const themeCookie = "consul_ui_theme"

func themeOf(r *http.Request) string {
	if c, err := r.Cookie(themeCookie); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}
