package fault

import "errors"

// KeyError attributes an error to a configuration key, so that its position in a file can be shown.
type KeyError struct {
	Key string // such as "dns_config.node_ttl"
	Err error
}

func (e *KeyError) Error() string { return e.Err.Error() }
func (e *KeyError) Unwrap() error { return e.Err }

// InKey returns an error of the kind Invalid about the configuration key. The key is not added to the message.
func InKey(key, format string, args ...any) error {
	return &KeyError{Key: key, Err: Newf(Invalid, format, args...)}
}

// Keys returns the configuration keys that err is about, from the outermost inwards, such as
// "tls.https" and then "ca_file".
func Keys(err error) []string {
	if e, ok := errors.AsType[*KeyError](err); ok {
		return append([]string{e.Key}, Keys(e.Err)...)
	}
	return nil
}

// Split returns the errors that errors.Join has combined in err, at any depth.
func Split(err error) (parts []error) {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	// An fmt.Errorf error with several %w verbs also has this method. Don't split it, because the text around the verbs would be
	// lost.
	if !ok || errors.Join(joined.Unwrap()...).Error() != err.Error() {
		return []error{err}
	}
	for _, part := range joined.Unwrap() {
		parts = append(parts, Split(part)...)
	}
	return parts
}
