package config

import (
	"fmt"
	"reflect"
	"slices"

	"rollcall/internal/base/yamlfile"
)

// A Target is what a balancer's section says about one file that lbsync writes.
type Target interface {
	// Paths returns the path of the file and that of its template; no template is the built-in one.
	Paths() (file, template string)
	// ServiceNames returns the list of the target's services. The caller may change it.
	ServiceNames() *[]string
	// Validate reports faults to v. at is the target's place in lbsync.yaml, such as $.haproxy[0].
	Validate(v *Validator, at string)
}

// A Section is the part of lbsync.yaml that belongs to one kind of balancer: a key at the top with a list of targets.
type Section struct {
	key  string
	item reflect.Type
}

// NewSection returns the section with a key whose targets are decoded into the type T.
func NewSection[T any, P interface {
	*T
	Target
}](key string) Section {
	return Section{key: key, item: reflect.TypeFor[T]()}
}

// decode reads a file into c. The common keys and all sections are the fields of one struct, so that an anchor
// can be used anywhere in the file and a key that is in none of them is an error.
func (c *Config) decode(doc *yamlfile.Document, sections []Section) error {
	common := reflect.ValueOf(c).Elem()
	fields := slices.Collect(common.Type().Fields())
	for i, s := range sections {
		fields = append(fields, reflect.StructField{
			Name: fmt.Sprintf("Section%d", i), Type: reflect.SliceOf(s.item), Tag: reflect.StructTag(fmt.Sprintf("yaml:%q", s.key)),
		})
	}
	file := reflect.New(reflect.StructOf(fields))
	unset, err := doc.Decode(file.Interface())
	if err != nil {
		return err
	}
	for i := range common.NumField() {
		common.Field(i).Set(file.Elem().Field(i))
	}
	for i := range sections {
		list := file.Elem().Field(common.NumField() + i)
		for j := range list.Len() {
			c.Targets = append(c.Targets, list.Index(j).Addr().Interface().(Target)) // [NewSection] sees to the type.
		}
	}
	c.Unset = unset
	return nil
}
