package debugconfig

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"time"

	"consul.internal/configs"
)

// Settings rebuilds the settings from the JSON-decoded output of Of. Secrets that were set have the value "hidden". The paths that
// consul doctor reads are made absolute. It returns nil if shown comes from another product.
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

// setFields sets each exported field of struct v from shown[prefix+fieldName].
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

// set stores the JSON value shown in v; it is the inverse of plain. It leaves v unchanged if the types do not match, which happens
// for redacted secrets and for fields shown in Consul's format.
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
		raw, _ := json.Marshal(shown)                 // cannot fail: shown was decoded from JSON
		_ = json.Unmarshal(raw, v.Addr().Interface()) // values of the wrong type are skipped
	}
}
