// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func (p *printer) optionLines(d protoreflect.Descriptor) {
	p.gap = true
	for _, option := range p.options(d.Options(), d) {
		p.line("option %s;", option)
	}
}

func (p *printer) fieldOptions(f protoreflect.FieldDescriptor) []string {
	options := p.options(f.Options(), f)
	if f.HasDefault() {
		options = append(options, "default = "+p.value(f, f.Default()))
	}
	if !f.IsExtension() && f.JSONName() != jsonName(f.Name()) {
		options = append(options, "json_name = "+quote(f.JSONName()))
	}
	return ordered(p, options, optionName)
}

// jsonName returns a field's default name in JSON. The printer omits a json_name that equals the default, because some
// descriptors state the default and others do not.
func jsonName(name protoreflect.Name) string {
	words := strings.Split(string(name), "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

func optionName(option string) string {
	name, _, _ := strings.Cut(option, " ")
	return strings.TrimLeft(name, "(")
}

// options returns "name = value" for each option of an element.
func (p *printer) options(encoded proto.Message, scope protoreflect.Descriptor) (options []string) {
	if encoded == nil || !encoded.ProtoReflect().IsValid() {
		return nil
	}
	m := p.decoded(encoded)
	raw := uninterpreted(m)
	setUninterpreted(m, nil)
	for _, f := range fieldsSet(m) {
		name := string(f.Name())
		if f.IsExtension() {
			if p.withoutExtensions && f.ParentFile().Package() != "confluent" {
				continue
			}
			name = "(" + p.shortName(f, scope) + ")"
		}
		for _, value := range p.values(f, m.Get(f)) {
			options = append(options, name+" = "+value)
		}
	}
	for _, o := range raw {
		if !p.withoutExtensions {
			options = append(options, rawName(o)+" = "+rawValue(o))
		}
	}
	return ordered(p, options, optionName)
}

// decoded returns a copy of an options message in which the custom options are extension fields instead of unknown
// bytes.
func (p *printer) decoded(options proto.Message) protoreflect.Message {
	m := options.ProtoReflect().New()
	data, err := proto.Marshal(options)
	if err == nil {
		err = proto.UnmarshalOptions{Resolver: &p.extensions, RecursionLimit: 2 * maxDepth}.Unmarshal(data, m.Interface())
	}
	if err != nil {
		p.err = fmt.Errorf("invalid option: %w", err)
	}
	return m
}

func fieldsSet(m protoreflect.Message) (fields []protoreflect.FieldDescriptor) {
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return fields
}

// values returns the text of each value that a field has.
func (p *printer) values(f protoreflect.FieldDescriptor, v protoreflect.Value) (texts []string) {
	switch {
	case f.IsMap():
		for key, value := range v.Map().Range {
			texts = append(texts, lines("{", "}", "key: "+p.value(f.MapKey(), key.Value()), "value: "+p.value(f.MapValue(), value)))
		}
		slices.Sort(texts)
	case f.IsList():
		for _, element := range all(v.List()) {
			texts = append(texts, p.value(f, element))
		}
	default:
		texts = []string{p.value(f, v)}
	}
	return texts
}

func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		return p.literal(x)
	case protoreflect.EnumNumber:
		if constant := f.Enum().Values().ByNumber(x); constant != nil {
			return string(constant.Name())
		}
	case string:
		return quote(x)
	case []byte:
		return quote(string(x))
	case float32:
		return float(float64(x), 32)
	case float64:
		return float(x, 64)
	}
	return v.String()
}

func (p *printer) literal(m protoreflect.Message) string {
	var members []string
	for _, f := range ordered(p, fieldsSet(m), protoreflect.FieldDescriptor.TextName) {
		if values := p.values(f, m.Get(f)); f.Cardinality() == protoreflect.Repeated {
			members = append(members, f.TextName()+": "+lines("[", "]", values...))
		} else {
			members = append(members, f.TextName()+": "+values[0])
		}
	}
	return lines("{", "}", members...)
}

func rawName(o rawOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		if parts[i] = part.GetNamePart(); part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, ".")
}

func rawValue(o rawOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return fmt.Sprint(o.GetPositiveIntValue())
	case o.NegativeIntValue != nil:
		return fmt.Sprint(o.GetNegativeIntValue())
	case o.DoubleValue != nil:
		return float(o.GetDoubleValue(), 64)
	case o.AggregateValue != nil:
		return "{ " + o.GetAggregateValue() + " }"
	}
	return quote(string(o.StringValue))
}

// bracketed formats a field's options as the bracketed list that follows the field's number.
func bracketed(options []string) string {
	switch len(options) {
	case 0:
		return ""
	case 1:
		return " [" + options[0] + "]"
	}
	return lines(" [", "]", options...)
}

// lines returns one indented line per element, between two brackets.
func lines(left, right string, elements ...string) string {
	if len(elements) == 0 {
		return left + right
	}
	return left + "\n  " + strings.ReplaceAll(strings.Join(elements, ",\n"), "\n", "\n  ") + "\n" + right
}

// float formats a number. It omits plus signs, as in 1e+10, because Java's parser can't read them.
func float(f float64, bits int) string {
	text := strings.ToLower(strings.ReplaceAll(strconv.FormatFloat(f, 'g', -1, bits), "+", ""))
	if text == "-0" {
		return "-0.0"
	}
	return text
}

func quote(s string) string {
	out, text := []byte{'"'}, utf8.ValidString(s)
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"'\\\a\b\f\n\r\t\v", c); i >= 0 {
			out = append(out, '\\', `"'\abfnrtv`[i])
		} else if c < ' ' || c >= utf8.RuneSelf && !text {
			out = fmt.Appendf(out, `\%03o`, c)
		} else {
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
