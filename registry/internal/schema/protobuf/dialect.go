// SPDX-License-Identifier: Apache-2.0

package protobuf

// Confluent's parser accepts some .proto files that protoc rejects, and Java's serializer and Kafka Connect write such
// files. The functions here adjust a parsed file so that the linker accepts it too.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

type rawOption = *descriptorpb.UninterpretedOption

// eachOptions calls the function visit with the options of each element of a descriptor.
func eachOptions(element protoreflect.Message, visit func(options protoreflect.Message)) {
	element.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Name() == "options" {
			visit(v.Message())
		} else if f.IsList() && f.Message() != nil {
			for _, child := range all(v.List()) {
				eachOptions(child.Message(), visit)
			}
		}
		return true
	})
}

func uninterpreted(options protoreflect.Message) []rawOption {
	return options.Interface().(interface{ GetUninterpretedOption() []rawOption }).GetUninterpretedOption()
}

func setUninterpreted(options protoreflect.Message, list []rawOption) {
	field := options.Descriptor().Fields().ByName("uninterpreted_option")
	options.Clear(field)
	for _, o := range list {
		options.Mutable(field).List().Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
	}
}

// importMeta adds an import of confluent/meta.proto to a file that uses Confluent's options without importing that
// file.
func importMeta(file *descriptorpb.FileDescriptorProto) {
	imported := slices.ContainsFunc(file.Dependency, func(path string) bool { return strings.HasSuffix(path, metaPath) })
	eachOptions(file.ProtoReflect(), func(options protoreflect.Message) {
		for _, o := range uninterpreted(options) {
			if name := o.Name[0].GetNamePart(); !imported && strings.HasPrefix(name, "confluent.") && strings.HasSuffix(name, "_meta") {
				file.Dependency, imported = append(file.Dependency, metaPath), true
			}
		}
	})
}

// hideUndefinedOptions removes the options that neither the file nor its imports define, because the linker would
// reject them. The returned function restore puts them back.
func hideUndefinedOptions(file *descriptorpb.FileDescriptorProto, imports linker.Files) (restore func()) {
	extensions := extensionNames(file, imports)
	hidden := map[proto.Message][]rawOption{}
	eachOptions(file.ProtoReflect(), func(options protoreflect.Message) {
		var kept []rawOption
		for _, o := range uninterpreted(options) {
			name := o.Name[0].GetNamePart()
			defined := name == "default" || name == "json_name" || options.Descriptor().Fields().ByName(protoreflect.Name(name)) != nil
			if o.Name[0].GetIsExtension() {
				defined = extensions[strings.TrimPrefix(name, ".")]
			}
			if defined {
				kept = append(kept, o)
			} else {
				hidden[options.Interface()] = append(hidden[options.Interface()], o)
			}
		}
		setUninterpreted(options, kept)
	})
	return func() {
		for options, list := range hidden {
			setUninterpreted(options.ProtoReflect(), list)
		}
	}
}

// extensionNames returns the names by which a file may refer to its own and its imported extensions. For an extension
// a.b.c, these are a.b.c, b.c and c.
func extensionNames(file *descriptorpb.FileDescriptorProto, imports linker.Files) map[string]bool {
	names, visited := map[string]bool{}, map[string]bool{}
	add := func(full protoreflect.FullName) {
		for name := string(full); name != ""; _, name, _ = strings.Cut(name, ".") {
			names[name] = true
		}
	}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, m proto.Message) error {
		if f, ok := m.(*descriptorpb.FieldDescriptorProto); ok && f.Extendee != nil {
			add(name)
		}
		return nil
	})
	var visit func(protoreflect.FileDescriptor)
	visit = func(imported protoreflect.FileDescriptor) {
		visited[imported.Path()] = true
		for _, f := range extensionsIn(imported) {
			add(f.FullName())
		}
		for _, next := range all(imported.Imports()) {
			if next.IsPublic && !visited[next.Path()] {
				visit(next)
			}
		}
	}
	for _, imported := range imports {
		visit(imported)
	}
	return names
}

// mapEntries holds the messages that a .proto file explicitly declares with "option map_entry = true".
type mapEntries map[protoreflect.FullName]*descriptorpb.DescriptorProto

// takeMapEntryOptions removes the option map_entry from a file's messages, so that the linker treats them like any
// other message. It returns the messages that had the option.
func takeMapEntryOptions(file *descriptorpb.FileDescriptorProto) mapEntries {
	entries := mapEntries{}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
		if m, ok := element.(*descriptorpb.DescriptorProto); ok && m.Options != nil {
			m.Options.UninterpretedOption = slices.DeleteFunc(m.Options.UninterpretedOption, func(o rawOption) bool {
				found := o.Name[0].GetNamePart() == "map_entry" && !o.Name[0].GetIsExtension()
				if found && o.GetIdentifierValue() == "true" {
					entries[name] = m
				}
				return found
			})
		}
		return nil
	})
	return entries
}

// markMapEntries restores the option map_entry after linking, for the messages that takeMapEntryOptions returned.
func (s *symbols) markMapEntries(file linker.File, entries mapEntries) error {
	return walk.Descriptors(file, func(d protoreflect.Descriptor) error {
		f, ok := d.(protoreflect.FieldDescriptor)
		if !ok || f.Message() == nil || entries[f.Message().FullName()] == nil {
			return nil
		}
		entry := f.Message()
		if !isEntryOf(f, entry) {
			return fmt.Errorf("%s has the option map_entry, but is not the entry of a map %s", entry.FullName(), f.FullName())
		}
		entries[entry.FullName()].Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
		s.declaredEntries[entry.FullName()] = true
		return nil
	})
}

// isEntryOf reports whether the repeated field f and its message type entry can be written as a map<> field.
func isEntryOf(f protoreflect.FieldDescriptor, entry protoreflect.MessageDescriptor) bool {
	key, value := entry.Fields().ByNumber(1), entry.Fields().ByNumber(2)
	return f.Cardinality() == protoreflect.Repeated && !f.IsExtension() && entry.Parent() == f.Parent() &&
		string(entry.Name()) == jsonName("_"+f.Name())+"Entry" &&
		entry.Fields().Len() == 2 && entry.Messages().Len()+entry.Enums().Len() == 0 && key != nil && value != nil &&
		!slices.Contains([]string{"float", "double", "bytes", "enum", "message", "group"}, key.Kind().String())
}
