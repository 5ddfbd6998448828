// Package redact shows URLs without their secrets.
//
// The functions work on the text of a URL, because a URL that cannot be parsed can contain a secret too.
package redact

import (
	"errors"
	"net/url"
	"strings"
)

// Mask replaces the password of a URL.
const Mask = "***"

// URL returns address with its credentials masked, and without its query and fragment.
func URL(address string) string { return URLIn(address, address) }

// URLIn returns text without the parts of address that URL removes.
func URLIn(address, text string) string {
	if !strings.ContainsAny(address, "@?#") {
		return text
	}
	address, fragment, _ := strings.Cut(address, "#")
	if fragment != "" {
		text = strings.ReplaceAll(text, "#"+fragment, "")
	}
	if _, query, _ := strings.Cut(address, "?"); query != "" {
		text = strings.ReplaceAll(text, "?"+query, "")
	}
	separator, credentials, _, _ := split(address)
	if credentials == "" {
		return text
	}
	mask := Mask // a user name without a password is usually a token
	if user, password, _ := strings.Cut(credentials, ":"); password != "" {
		mask = user + ":" + Mask
	}
	return strings.ReplaceAll(text, separator+credentials+"@", separator+mask+"@")
}

// Webhook is like URL, but also masks the path. Chat and paging services put the secret of a webhook there.
func Webhook(address string) string { return WebhookIn(address, address) }

// WebhookIn returns text without the parts of address that Webhook removes.
func WebhookIn(address, text string) string {
	text = URLIn(address, text)
	separator, _, host, path := split(URL(address))
	if len(path) <= 1 {
		return text
	}
	if strings.Contains(separator+host, path) { // as in http://hook/hook
		return strings.ReplaceAll(text, host+path, host+"/"+Mask)
	}
	return strings.ReplaceAll(text, path, "/"+Mask)
}

// Masked reports whether the credentials of address are those that URL shows.
func Masked(address string) bool {
	_, credentials, _, _ := split(address)
	return credentials == Mask || strings.HasSuffix(credentials, ":"+Mask)
}

// Error removes the secrets from the URL in an error of net/http, and returns err. That URL can be the target of a redirect, which may
// repeat the query in another form.
func Error(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = URL(failed.URL)
	}
	return err
}

// split returns the parts of address. The separator is "://", or empty without a scheme. rest is all that follows the host.
func split(address string) (separator, credentials, host, rest string) {
	if at := strings.Index(address, "://"); at >= 0 && !strings.ContainsAny(address[:at], "/?#") {
		separator, address = "://", address[at+len("://"):]
	}
	end := strings.IndexAny(address+"/", "/?#")
	host, rest = address[:end], address[end:]
	if at := strings.LastIndex(host, "@"); at >= 0 {
		credentials, host = host[:at], host[at+1:]
	}
	return separator, credentials, host, rest
}
