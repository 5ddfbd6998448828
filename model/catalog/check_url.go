package catalog

import "strings"

// withoutCredentials returns text with the password of url masked. If url has a user name but no password, the user name is assumed
// to be a token and is masked instead.
func withoutCredentials(url, text string) string {
	scheme := "://"
	_, rest, found := strings.Cut(url, scheme)
	if !found { // a URL without a scheme can still appear in an error message
		scheme, rest = "", url
	}
	end := strings.LastIndex(rest[:strings.IndexAny(rest+"/", "/?#")], "@")
	if end <= 0 {
		return text
	}
	mask := "***"
	if user, password, _ := strings.Cut(rest[:end], ":"); password != "" {
		mask = user + ":***"
	}
	return strings.ReplaceAll(text, scheme+rest[:end]+"@", scheme+mask+"@")
}

// WithoutSecrets returns text with the credentials of url masked, and without its query and fragment.
func WithoutSecrets(url, text string) string {
	url, fragment, _ := strings.Cut(url, "#")
	if fragment != "" {
		text = strings.ReplaceAll(text, "#"+fragment, "")
	}
	if _, query, _ := strings.Cut(url, "?"); query != "" {
		text = strings.ReplaceAll(text, "?"+query, "")
	}
	return withoutCredentials(url, text)
}
