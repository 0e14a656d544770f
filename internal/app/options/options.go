// SPDX-License-Identifier: Apache-2.0

// Package options fills the tagged fields of a struct from a connector's config, and resolves references to secrets in
// the config's values. connect.Plugin describes the tags.
package options

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An Option describes a config option, as the tags of a struct field declare it.
type Option struct {
	Name     string
	Aliases  []string
	Type     string // a Kafka type (STRING, PASSWORD, BOOLEAN, LONG, DOUBLE, LIST), DURATION or MAP
	Default  string
	Doc      string
	OneOf    []string // empty allows any value
	Required bool
	Secret   bool // the value is hidden in error messages
}

// A field is an option and its position in the struct.
type field struct {
	Option
	index []int
}

// Has reports whether a key of a config belongs to the option.
func (o Option) Has(key string) bool {
	if o.Type == "MAP" {
		return strings.HasPrefix(key, o.Name+".")
	}
	return key == o.Name || slices.Contains(o.Aliases, key)
}

// Of lists the options of a struct or of a pointer to a struct. Other values have no options.
func Of(value any) (all []Option) {
	for _, f := range fieldsOf(value) {
		all = append(all, f.Option)
	}
	return all
}

func fieldsOf(value any) (all []field) {
	t := reflect.TypeOf(value)
	if t != nil && t.Kind() == reflect.Pointer && !reflect.ValueOf(value).IsNil() {
		t = t.Elem()
	}
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		tag, ok := f.Tag.Lookup("connect")
		if !ok || !f.IsExported() {
			continue
		}
		words := strings.Split(tag, ",")
		o := Option{
			Name: words[0], Aliases: List(f.Tag.Get("alias")), Type: typeOf(f.Type), Default: f.Tag.Get("default"), Doc: f.Tag.Get("doc"),
			OneOf: List(f.Tag.Get("oneof")), Required: slices.Contains(words[1:], "required"),
		}
		if o.Secret = slices.Contains(words[1:], "secret"); o.Secret && o.Type == "STRING" {
			o.Type = "PASSWORD"
		}
		all = append(all, field{o, f.Index})
	}
	return all
}

func typeOf(t reflect.Type) string {
	switch v := reflect.Zero(t); {
	case t == reflect.TypeFor[time.Duration]():
		return "DURATION"
	case t == reflect.TypeFor[[]string]():
		return "LIST"
	case t == reflect.TypeFor[map[string]string]():
		return "MAP"
	case t.Kind() == reflect.String:
		return "STRING"
	case t.Kind() == reflect.Bool:
		return "BOOLEAN"
	case v.CanInt(), v.CanUint():
		return "LONG"
	case v.CanFloat():
		return "DOUBLE"
	}
	return t.String()
}

// List splits a text at commas and omits blank items.
func List(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// A Problem is a mistake in one option, or in several if Option is "".
type Problem struct {
	Option string
	Err    error
}

// Problems lists the mistakes in a config.
type Problems []Problem

// Add appends a problem unless err is nil.
func (p *Problems) Add(option string, err error) {
	if err != nil {
		*p = append(*p, Problem{option, err})
	}
}

// Err returns the problems as an error with a line for each, or nil.
func (p Problems) Err() error {
	errs := make([]error, len(p))
	for i, one := range p {
		if errs[i] = one.Err; one.Option != "" {
			errs[i] = fmt.Errorf("%s: %w", one.Option, one.Err)
		}
	}
	return errors.Join(errs...)
}

// Decode returns a copy of a struct with its options set from config. Fields that remain zero get their defaults. It
// ignores unknown keys.
func Decode(value any, config map[string]string) (_ any, problems Problems) {
	if all := fieldsOf(value); len(all) > 0 {
		given := reflect.ValueOf(value)
		filled := reflect.New(reflect.Indirect(given).Type()).Elem()
		filled.Set(reflect.Indirect(given))
		for _, o := range all {
			problems.Add(o.Name, o.fill(filled.FieldByIndex(o.index), config))
		}
		if value = filled.Interface(); given.Kind() == reflect.Pointer {
			value = filled.Addr().Interface()
		}
	}
	if c, ok := value.(interface{ Check() error }); ok && len(problems) == 0 {
		problems.Add("", c.Check())
	}
	return value, problems
}

func (o Option) fill(field reflect.Value, config map[string]string) error {
	if o.Type == "MAP" {
		if below := Below(config, o.Name+"."); len(below) > 0 {
			field.Set(reflect.ValueOf(below))
		}
	} else if text, given := o.In(config); given {
		if err := o.set(field, text); err != nil {
			_ = o.set(field, o.Default) // use the default, so that later checks do not report a second problem
			return err
		}
	}
	if field.IsZero() && o.Default != "" {
		if err := o.set(field, o.Default); err != nil {
			return err
		}
	}
	switch {
	case field.IsZero() && o.Required:
		return errors.New("it is required")
	case field.IsZero() || len(o.OneOf) == 0 || field.Kind() != reflect.String:
		return nil
	}
	i := slices.IndexFunc(o.OneOf, func(choice string) bool { return strings.EqualFold(choice, strings.TrimSpace(field.String())) })
	if i < 0 {
		return fmt.Errorf("%q is not one of %s", field.String(), strings.Join(o.OneOf, ", "))
	}
	field.SetString(o.OneOf[i])
	return nil
}

// In returns the option's value in a config, by its name or an alias. An empty value counts as unset.
func (o Option) In(config map[string]string) (string, bool) {
	for _, name := range append([]string{o.Name}, o.Aliases...) {
		if text := config[name]; text != "" {
			return text, true
		}
	}
	return "", false
}

// Below returns the entries whose keys begin with prefix, with the prefix removed.
func Below(config map[string]string, prefix string) map[string]string {
	below := map[string]string{}
	for key, text := range config {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			below[rest] = text
		}
	}
	return below
}

func (o Option) set(field reflect.Value, text string) error {
	trimmed := strings.TrimSpace(text)
	switch o.Type {
	case "STRING", "PASSWORD":
		field.SetString(text)
	case "LIST":
		field.Set(reflect.ValueOf(List(text)))
	case "BOOLEAN":
		b, err := strconv.ParseBool(strings.ToLower(trimmed))
		if err != nil {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		field.SetBool(b)
	case "DURATION":
		d, err := duration(trimmed)
		field.SetInt(int64(d))
		return err
	case "LONG":
		return setWhole(field, trimmed)
	case "DOUBLE":
		f, err := strconv.ParseFloat(trimmed, field.Type().Bits())
		if err != nil {
			return fmt.Errorf("%q is not a number", text)
		}
		field.SetFloat(f)
	default:
		return fmt.Errorf("a field of type %s can't be an option", o.Type)
	}
	return nil
}

func setWhole(field reflect.Value, text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err == nil && field.CanInt() && !field.OverflowInt(n):
		field.SetInt(n)
	case err == nil && field.CanUint() && n >= 0 && !field.OverflowUint(uint64(n)):
		field.SetUint(uint64(n))
	default:
		return fmt.Errorf("%q is not a whole number that fits %s", text, field.Kind())
	}
	return nil
}

func duration(text string) (time.Duration, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 && ms <= math.MaxInt64/int64(time.Millisecond) {
		return time.Duration(ms) * time.Millisecond, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is neither milliseconds nor a duration such as 30s", text)
	}
	return d, nil
}
