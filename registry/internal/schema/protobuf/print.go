// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

type style struct {
	normalized        bool
	withoutExtensions bool
	fromDescriptor    bool // the schema came as a binary descriptor, where map entry types are ordinary messages
}

// A printer writes a Protobuf file descriptor as .proto text. It must keep the order of messages, because a Kafka
// record identifies its message type by that message's index in the file.
type printer struct {
	style
	*symbols
	out     []byte
	depth   int
	opened  bool                           // the current block is still empty
	gap     bool                           // the next line must be preceded by an empty line
	inline  map[protoreflect.FullName]bool // the messages that a map or group field declares implicitly
	waiting []protoreflect.MessageDescriptor
	err     error
}

func (s *symbols) print(file protoreflect.FileDescriptor, st style) (string, error) {
	p := &printer{style: st, symbols: s, inline: map[protoreflect.FullName]bool{}}
	if file.Syntax() == protoreflect.Editions {
		p.line(`edition = "2023";`)
	} else {
		p.line("syntax = %q;", file.Syntax())
	}
	if file.Package() != "" {
		p.line("package %s;", file.Package())
	}
	p.imports(file)
	p.optionLines(file)
	p.enter(file, nil)
	p.declarations(file)
	p.gap = true
	for _, service := range all(file.Services()) {
		p.service(service)
	}
	return string(p.out), p.err
}

func (p *printer) line(format string, args ...any) {
	if p.gap && !p.opened {
		p.out = append(p.out, '\n')
	}
	p.gap, p.opened = false, false
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		p.out = fmt.Appendf(p.out, "%*s%s\n", 2*p.depth, "", line)
	}
}

func (p *printer) block(head string, body func()) {
	p.line("%s {", head)
	p.opened = true
	p.depth++
	body()
	p.depth--
	if p.gap = false; p.opened {
		p.out, p.opened = append(p.out[:len(p.out)-1], "}\n"...), false
	} else {
		p.line("}")
	}
}

// ordered sorts a list in place if the printer writes the normalized text, and otherwise leaves it as it is. It returns
// the list.
func ordered[T any, K cmp.Ordered](p *printer, elements []T, key func(T) K) []T {
	if p.normalized {
		slices.SortStableFunc(elements, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	}
	return elements
}

func (p *printer) imports(file protoreflect.FileDescriptor) {
	p.gap = true
	imports := ordered(p, all(file.Imports()), protoreflect.FileImport.Path)
	for _, modifier := range []string{"", "public "} {
		for _, imported := range imports {
			if imported.IsPublic == (modifier != "") {
				p.line("import %s%s;", modifier, quote(imported.Path()))
			}
		}
	}
}

// enter starts the printing of a file or message c. It decides which nested messages are not printed on their own,
// because a map or group field declares them implicitly.
func (p *printer) enter(c container, fields []protoreflect.FieldDescriptor) {
	p.waiting = all(c.Messages())
	// Every map field has an implicit message type, its entry. The client that registered the schema may have counted
	// that type among the message indexes, but Java's deserializer does not count it for a map<> field. If that would
	// shift the index of a later message, print the entries as explicit messages.
	counted, keepEntries := false, false
	for _, m := range p.waiting {
		keepEntries = keepEntries || counted && !m.IsMapEntry() && !p.normalized
		counted = counted || m.IsMapEntry() && (p.fromDescriptor || p.declaredEntries[m.FullName()])
	}
	for _, f := range slices.Concat(fields, all(c.Extensions())) {
		if f.IsMap() && !keepEntries || isGroup(f) && !(f.IsExtension() && p.withoutExtensions) {
			p.inline[f.Message().FullName()] = true
		}
	}
}

func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// declares reports whether f is printed as a map or a group, and so declares its own message type.
func (p *printer) declares(f protoreflect.FieldDescriptor) bool {
	return (f.IsMap() || isGroup(f)) && p.inline[f.Message().FullName()]
}

// messagesBefore prints the nested messages that are not printed yet and whose index is below the given one.
func (p *printer) messagesBefore(index int) {
	for len(p.waiting) > 0 && p.waiting[0].Index() < index {
		m := p.waiting[0]
		if p.waiting = p.waiting[1:]; !p.inline[m.FullName()] {
			p.block("message "+string(m.Name()), func() { p.message(m) })
		}
	}
}

// printPreceding keeps the order of messages when the given fields are about to be printed. If one of the fields is a
// map or a group, which declares a message, printPreceding first prints the messages with lower indexes.
func (p *printer) printPreceding(fields ...protoreflect.FieldDescriptor) {
	switch i := slices.IndexFunc(fields, p.declares); {
	case i < 0:
	case p.normalized && fields[i].IsMap():
		p.messagesBefore(math.MaxInt) // in the normalized text, map entries come after all other messages
	default:
		p.messagesBefore(fields[i].Message().Index())
	}
}

func (p *printer) declarations(c container) {
	early := slices.ContainsFunc(all(c.Extensions()), isGroup)
	if early {
		p.extends(c)
	}
	p.gap = true
	p.messagesBefore(math.MaxInt)
	for _, e := range all(c.Enums()) {
		p.block("enum "+string(e.Name()), func() { p.enum(e) })
	}
	if !early {
		p.extends(c)
	}
}

func (p *printer) extends(c container) {
	p.gap = true
	for rest := all(c.Extensions()); len(rest) > 0 && !p.withoutExtensions; {
		extended, n := rest[0].ContainingMessage(), 1
		for n < len(rest) && rest[n].ContainingMessage().FullName() == extended.FullName() && !isGroup(rest[n]) {
			n++
		}
		p.printPreceding(rest[0])
		p.block("extend "+p.name(extended, c), func() { p.fields(rest[:n]) })
		rest = rest[n:]
	}
}

func (p *printer) message(m protoreflect.MessageDescriptor) {
	outer := p.waiting
	fields := ordered(p, all(m.Fields()), protoreflect.FieldDescriptor.Number)
	p.enter(m, fields)
	for _, r := range ordered(p, all(m.ReservedRanges()), func(r [2]protoreflect.FieldNumber) int { return int(r[0]) }) {
		p.line("reserved %s;", span(r[0], r[1]-1, protowire.MaxValidNumber))
	}
	p.reservedNames(m, m.ReservedNames())
	p.optionLines(m)
	p.gap = true
	for _, f := range fields {
		if oneofOf(f) == nil {
			p.printPreceding(f)
			p.field(f)
		}
	}
	p.oneofs(fields)
	p.gap = true
	for i, r := range all(m.ExtensionRanges()) {
		if !p.withoutExtensions {
			p.line("extensions %s%s;", span(r[0], r[1]-1, protowire.MaxValidNumber), bracketed(p.options(m.ExtensionRangeOptions(i), m)))
		}
	}
	p.declarations(m)
	p.waiting = outer
}

// oneofOf returns the oneof in which f is declared, or nil.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if f.HasOptionalKeyword() {
		return nil
	}
	return f.ContainingOneof()
}

// byOneof groups the fields that belong to a oneof by that oneof, keeping their order.
func byOneof(fields []protoreflect.FieldDescriptor) (oneofs [][]protoreflect.FieldDescriptor) {
	positions := map[protoreflect.OneofDescriptor]int{}
	for _, f := range fields {
		if o := oneofOf(f); o != nil {
			if _, ok := positions[o]; !ok {
				positions[o], oneofs = len(oneofs), append(oneofs, nil)
			}
			oneofs[positions[o]] = append(oneofs[positions[o]], f)
		}
	}
	return oneofs
}

func (p *printer) oneofs(fields []protoreflect.FieldDescriptor) {
	p.gap = true
	for _, members := range byOneof(fields) {
		o := oneofOf(members[0])
		p.printPreceding(members...)
		p.block("oneof "+string(o.Name()), func() {
			p.optionLines(o)
			p.gap = true
			p.fields(members)
		})
	}
}

func (p *printer) fields(fields []protoreflect.FieldDescriptor) {
	for _, f := range fields {
		p.field(f)
	}
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	prefix, suffix := label(f), fmt.Sprintf(" = %d%s", f.Number(), bracketed(p.fieldOptions(f)))
	if prefix != "" {
		prefix += " "
	}
	switch {
	case !p.declares(f):
		p.line("%s%s %s%s;", prefix, p.typeOf(f), f.Name(), suffix)
	case f.IsMap():
		p.line("map<%s, %s> %s%s;", p.typeOf(f.MapKey()), p.typeOf(f.MapValue()), f.Name(), suffix)
	default:
		p.block(prefix+"group "+string(f.Message().Name())+suffix, func() { p.message(f.Message()) })
	}
}

// label returns the label that precedes f in the .proto text, such as "repeated", or "".
func label(f protoreflect.FieldDescriptor) string {
	if f.Cardinality() == protoreflect.Repeated || f.HasOptionalKeyword() || f.Syntax() == protoreflect.Proto2 && f.ContainingOneof() == nil {
		return f.Cardinality().String()
	}
	return ""
}

func (p *printer) typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return p.name(f.Message(), f.Parent())
	case f.Enum() != nil:
		return p.name(f.Enum(), f.Parent())
	}
	return f.Kind().String()
}

func (p *printer) name(d, scope protoreflect.Descriptor) string {
	if p.normalized {
		return "." + string(d.FullName())
	}
	return p.shortName(d, scope)
}

func span[N ~int32](first, last, highest N) string {
	switch last {
	case first:
		return fmt.Sprint(first)
	case highest:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func (p *printer) reservedNames(d protoreflect.Descriptor, names protoreflect.Names) {
	for _, name := range ordered(p, all(names), func(n protoreflect.Name) string { return string(n) }) {
		if d.Syntax() == protoreflect.Editions && name.IsValid() {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", quote(string(name)))
		}
	}
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	for _, r := range ordered(p, all(e.ReservedRanges()), func(r [2]protoreflect.EnumNumber) int { return int(r[0]) }) {
		p.line("reserved %s;", span(r[0], r[1], math.MaxInt32))
	}
	p.reservedNames(e, e.ReservedNames())
	p.optionLines(e)
	values := all(e.Values())
	ordered(p, values[1:], protoreflect.EnumValueDescriptor.Number) // the first value stays first: it is the default
	for _, v := range values {
		p.line("%s = %d%s;", v.Name(), v.Number(), bracketed(p.options(v.Options(), e)))
	}
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	stream := map[bool]string{true: "stream "}
	p.block("service "+string(s.Name()), func() {
		p.optionLines(s)
		p.gap = true
		for _, m := range all(s.Methods()) {
			head := fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.Name(),
				stream[m.IsStreamingClient()], p.name(m.Input(), s), stream[m.IsStreamingServer()], p.name(m.Output(), s))
			if len(p.options(m.Options(), m)) == 0 {
				p.line("%s;", head)
			} else {
				p.block(head, func() { p.optionLines(m) })
			}
		}
	})
}
