// SPDX-License-Identifier: Apache-2.0

package protocodec

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// builtIn reports whether registries know the file at path, so that a schema can import it without a reference.
func builtIn(path string) bool {
	return slices.ContainsFunc([]string{"google/protobuf/", "google/type/", "confluent/"}, func(p string) bool { return strings.HasPrefix(path, p) })
}

// docOf returns the schema of a file. The map done holds the schemas of the imports seen so far.
func docOf(file protoreflect.FileDescriptor, done map[string]*schemaclient.Doc) (*schemaclient.Doc, error) {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(protodesc.ToFileDescriptorProto(file))
	if err != nil {
		return nil, err
	}
	doc := &schemaclient.Doc{Type: sr.TypeProtobuf, Text: base64.StdEncoding.EncodeToString(b)}
	for i := range file.Imports().Len() {
		imported := file.Imports().Get(i)
		path := imported.Path()
		if builtIn(path) {
			continue
		}
		if done[path] == nil {
			if done[path], err = docOf(imported.FileDescriptor, done); err != nil {
				return nil, err
			}
		}
		doc.Refs = append(doc.Refs, schemaclient.Ref{Name: path, Subject: path, Doc: done[path]})
	}
	return doc, nil
}

// parse returns the file descriptor of a schema, and a set that holds this file and its imports.
func parse(doc *schemaclient.Doc) (protoreflect.FileDescriptor, *protoregistry.Files, error) {
	files := new(protoregistry.Files)
	for _, r := range doc.Imports() {
		if _, err := addFile(files, r.Name, r.Text); err != nil {
			return nil, nil, fmt.Errorf("import %q: %w", r.Name, err)
		}
	}
	file, err := addFile(files, "(schema)", doc.Text)
	return file, files, err
}

// addFile parses a file and adds it to files. An import that the schema has no reference for is looked up among the
// files linked into the program. If it is missing there too, its messages are treated as having no fields.
func addFile(files *protoregistry.Files, path, text string) (protoreflect.FileDescriptor, error) {
	if file, err := files.FindFileByPath(path); err == nil {
		return file, nil
	}
	var p descriptorpb.FileDescriptorProto
	b, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = proto.Unmarshal(b, &p)
	}
	if err != nil {
		return nil, err
	}
	p.Name = &path
	for _, name := range p.Dependency {
		if linked, err := protoregistry.GlobalFiles.FindFileByPath(name); err == nil && builtIn(name) {
			_ = files.RegisterFile(linked) // it may be there already
		}
	}
	file, err := protodesc.FileOptions{AllowUnresolvable: true}.New(&p, files)
	if err != nil {
		return nil, err
	}
	return file, files.RegisterFile(file)
}
