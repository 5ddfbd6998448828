package debugconfig

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"time"

	"consul.internal/configs"
)

// Settings is the inverse of Of, for a result that has passed through JSON. A secret that was set is the
// word "hidden", and the paths that consul doctor reads are absolute. It returns nil if shown is from another product.
func Settings(shown map[string]any) *configs.Settings {
	if _, ours := shown["PathsDataDir"]; !ours {
		return nil
	}
	s := &configs.Settings{}
	v := reflect.ValueOf(s).Elem()
	for i := range v.NumField() {
		if block := v.Type().Field(i); block.IsExported() && block.Type.Kind() == reflect.Struct {
			setFields(v.Field(i), block.Name, shown)
		}
	}
	s.Dev, _ = shown["Dev"].(bool)
	set(reflect.ValueOf(&s.Joining.LAN.RetryJoin).Elem(), shown["RetryJoinLAN"])
	set(reflect.ValueOf(&s.Joining.WAN.RetryJoin).Elem(), shown["RetryJoinWAN"])
	dir, _ := shown["WorkingDir"].(string)
	r, h := &s.TLS.InternalRPC, &s.TLS.HTTPS
	for _, path := range []*string{
		&s.Paths.DataDir, &s.Paths.PIDFile, &r.CAFile, &r.CAPath, &r.CertFile, &r.KeyFile, &h.CAFile, &h.CAPath, &h.CertFile, &h.KeyFile,
	} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return s
}

// setFields sets the fields of struct v from the entries of shown that have their names after prefix.
func setFields(v reflect.Value, prefix string, shown map[string]any) {
	for i := range v.NumField() {
		switch f := v.Type().Field(i); {
		case !f.IsExported():
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			setFields(v.Field(i), prefix, shown)
		default:
			set(v.Field(i), shown[prefix+f.Name])
		}
	}
}

// set is the inverse of plain. It leaves v as it is if shown has another type, as secrets and Consul's names have.
func set(v reflect.Value, shown any) {
	object, isObject := shown.(map[string]any)
	text, _ := shown.(string)
	switch {
	case shown == nil:
	case v.Type() == reflect.TypeFor[time.Duration]():
		d, _ := time.ParseDuration(text) // 0 after an error
		v.SetInt(int64(d))
	case v.Kind() == reflect.Struct && isObject:
		setFields(v, "", object)
	default:
		raw, _ := json.Marshal(shown)                 // it came from JSON
		_ = json.Unmarshal(raw, v.Addr().Interface()) // sets all that has the right type
	}
}
