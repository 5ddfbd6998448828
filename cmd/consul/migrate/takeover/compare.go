package takeover

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/configs"
)

// compareSettings compares the old configuration with the converted configuration in dir. It returns an error if the conversion
// changed a key unintentionally, that is, a key not in c.announced. Keys changed by the files of the -with flag are only added to
// the report.
func (c *conversion) compareSettings(dir string) error {
	var own []string
	for _, f := range c.files {
		if !f.with {
			own = append(own, filepath.Join(dir, f.name))
		}
	}
	converted, err := configs.Merge(own)
	if err != nil {
		return err
	}
	unannounced := slices.DeleteFunc(c.old.Changed(converted), func(key string) bool {
		return slices.ContainsFunc(c.announced, func(a string) bool { return key == a || strings.HasPrefix(key, a+".") })
	})
	if len(unannounced) > 0 {
		return fmt.Errorf("the conversion would change %s: move these keys into a file of their own in a copy of the old files, "+
			"name that copy, and please report this", strings.Join(unannounced, ", "))
	}
	whole, err := configs.Merge([]string{dir})
	if err != nil {
		return err
	}
	if changed := converted.Changed(whole); len(changed) > 0 {
		c.differs("the files of -with change %s", strings.Join(changed, ", "))
	}
	return nil
}

// announce records that the conversion changes key on purpose. If key is an alias, its canonical name is recorded too.
func (c *conversion) announce(key string) {
	c.announced = append(c.announced, key)
	block := key[:strings.LastIndex(key, ".")+1]
	for _, k := range configs.Keys() {
		if strings.HasPrefix(k.Name, block) && slices.Contains(k.Other, key[len(block):]) {
			c.announced = append(c.announced, k.Name)
		}
	}
}
