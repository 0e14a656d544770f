// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A compiler parses a .proto file and links it with its imports.
type compiler struct {
	sources  map[string]string
	files    map[string]linker.File // by path; the value is nil while that file is being compiled
	imported protoregistry.Files
	linked   linker.Symbols
	symbols  *symbols
	tokens   tokenCount
}

func newCompiler(sources map[string]string) *compiler {
	return &compiler{sources: sources, files: map[string]linker.File{ownPath: nil}, symbols: newSymbols()}
}

func (c *compiler) compile(path, text string) (linker.Result, error) {
	// Text that is valid base64 is an encoded descriptor. It cannot be a .proto file, which always has a semicolon or a
	// brace.
	if data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		if text, err = c.textOf(path, data); err != nil {
			return nil, err
		}
	}
	if err := c.tokens.addText(text); err != nil {
		return nil, err
	}
	parsed, err := parseText(path, text)
	if err != nil {
		return nil, located(err)
	}
	importMeta(parsed.FileDescriptorProto())
	imports, err := c.imports(parsed.FileDescriptorProto())
	if err != nil {
		return nil, err
	}
	file, err := c.link(parsed, imports)
	return file, located(err)
}

func parseText(path, text string) (parser.Result, error) {
	tree, err := parser.Parse(path, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	if err := checkTree(tree, 0); err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, true, tolerating("map_entry option should not be set"))
	if err := untolerated(err); err != nil {
		return nil, err
	}
	return parsed, checkSizes("", parsed.FileDescriptorProto().MessageType)
}

func (c *compiler) link(parsed parser.Result, imports linker.Files) (linker.Result, error) {
	entries := takeMapEntryOptions(parsed.FileDescriptorProto())
	restore := hideUndefinedOptions(parsed.FileDescriptorProto(), imports)
	file, err := linker.Link(parsed, imports, &c.linked, reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(file, reporter.NewHandler(nil)); err != nil {
		return nil, err
	}
	// Tolerate conflicting JSON names, because Java accepts field names that differ only in case or underscores.
	if err := untolerated(file.ValidateOptions(tolerating("JSON name", "camel-case name"), &c.linked)); err != nil {
		return nil, err
	}
	restore()
	if err := c.symbols.markMapEntries(file, entries); err != nil {
		return nil, err
	}
	file.RemoveAST()
	c.symbols.add(file)
	return file, nil
}

// tolerating returns an error handler that ignores each error whose text contains one of the phrases. Any other error
// stops the compilation.
func tolerating(phrases ...string) *reporter.Handler {
	return reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		if slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(err.Unwrap().Error(), p) }) {
			return nil
		}
		return err
	}, nil))
}

// untolerated returns err, unless it is ErrInvalidSource. That error only signals that the handler has ignored some
// errors.
func untolerated(err error) error {
	if errors.Is(err, reporter.ErrInvalidSource) {
		return nil
	}
	return err
}

func located(err error) error {
	if e, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		return fmt.Errorf("line %d, column %d: %.500w", e.GetPosition().Line, e.GetPosition().Col, e.Unwrap())
	}
	return err
}

func (c *compiler) imports(file *descriptorpb.FileDescriptorProto) (imports linker.Files, err error) {
	for _, path := range file.Dependency {
		imported, seen := c.files[path]
		if !seen {
			c.files[path] = nil
			if imported, err = c.load(path); err == nil {
				c.files[path], err = imported, c.imported.RegisterFile(imported)
			}
		} else if imported == nil {
			err = errors.New("the file imports itself")
		}
		if err != nil {
			return nil, fmt.Errorf("import %.200q: %.2000w", path, err)
		}
		imports = append(imports, imported)
	}
	return imports, nil
}

func (c *compiler) load(path string) (linker.File, error) {
	if found, err := standard.FindFileByPath(path); err == nil {
		c.symbols.add(found.Desc)
		return linker.NewFileRecursive(found.Desc)
	}
	if text, ok := c.sources[path]; ok {
		return c.compile(path, text)
	}
	if text, ok := builtIn[path]; ok {
		return c.compile(path, text)
	}
	return nil, errors.New("no reference has this name")
}

// textOf converts an encoded FileDescriptorProto to the text of a .proto file.
func (c *compiler) textOf(path string, data []byte) (string, error) {
	encoded := &descriptorpb.FileDescriptorProto{}
	if err := new(tokenCount).addEncoded(data, encoded.ProtoReflect().Descriptor(), 0); err != nil {
		return "", err
	}
	err := proto.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: &protoregistry.Types{}}.Unmarshal(data, encoded)
	if err != nil || len(encoded.ProtoReflect().GetUnknown()) > 0 {
		return "", errors.New("the schema is neither a .proto file nor a FileDescriptorProto in base64")
	}
	if encoded.GetSyntax() == "editions" && encoded.GetEdition() != descriptorpb.Edition_EDITION_2023 {
		return "", fmt.Errorf("%s is not supported: use proto2, proto3 or edition 2023", encoded.GetEdition())
	}
	if err := checkSizes(encoded.GetPackage(), encoded.MessageType); err != nil {
		return "", err
	}
	encoded.Name, encoded.SourceCodeInfo = &path, nil
	if _, err := c.imports(encoded); err != nil {
		return "", err
	}
	file, err := protodesc.NewFile(encoded, &c.imported)
	if err != nil {
		return "", fmt.Errorf("invalid descriptor: %.500w", err)
	}
	c.symbols.add(file)
	return c.symbols.print(file, style{fromDescriptor: true})
}
