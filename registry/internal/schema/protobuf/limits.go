// SPDX-License-Identifier: Apache-2.0

package protobuf

import (
	"fmt"
	"strings"
	"text/scanner"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// These sizes of a Protobuf schema are limited because the linker takes quadratic time in each of them.
const (
	maxDepth  = 100    // nesting levels of messages and of option values
	maxName   = 1000   // bytes
	maxFields = 10_000 // per message
)

// maxTokens limits the number of tokens and comments in a schema and its imports. Parsing takes up to 1.5 KB of memory
// for each.
const maxTokens = 500_000

var (
	errTooDeep = fmt.Errorf("the schema is nested deeper than %d levels", maxDepth)
	errTooLong = fmt.Errorf("the schema is too large: together with its imports, it has more than %d tokens", maxTokens)
)

// A tokenCount counts the tokens in the files of a schema, in order to reject an oversized schema before it is parsed.
type tokenCount int

// addText counts the tokens of a .proto file. It can use Go's scanner, because that agrees with Protobuf's on where
// strings and comments end.
func (n *tokenCount) addText(text string) error {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode = scanner.GoTokens &^ (scanner.SkipComments | scanner.ScanRawStrings)
	s.Error = func(*scanner.Scanner, string) {} // the parser reports syntax errors later
	depth := 0
	for token := s.Scan(); token != scanner.EOF; token = s.Scan() {
		switch token {
		case '{', '<':
			depth++
		case '}', '>':
			depth--
		}
		if depth > 2*maxDepth { // a rough check; checkTree applies the exact limit after parsing
			return errTooDeep
		}
		if *n++; *n > maxTokens {
			return errTooLong
		}
	}
	return nil
}

// addEncoded counts each field of an encoded descriptor as a token. It stops at malformed bytes, which the decoder
// reports later.
func (n *tokenCount) addEncoded(data []byte, message protoreflect.MessageDescriptor, depth int) error {
	for len(data) > 0 && depth <= maxDepth {
		number, typ, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		if *n++; *n > maxTokens {
			return errTooLong
		}
		if f := message.Fields().ByNumber(number); f != nil && f.Message() != nil && typ == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			inner, _ := protowire.ConsumeBytes(data[tag:])
			if err := n.addEncoded(inner, f.Message(), depth+1); err != nil {
				return err
			}
		}
		data = data[size:]
	}
	return nil
}

func checkTree(n ast.Node, depth int) error {
	switch n := n.(type) {
	case ast.IdentValueNode:
		return checkSizes(string(n.AsIdentifier()), nil)
	case *ast.OptionNameNode:
		depth += len(n.Parts)
	case *ast.MessageLiteralNode, *ast.MessageNode, *ast.GroupNode:
		depth++
	}
	if depth > maxDepth {
		return errTooDeep
	}
	if parent, ok := n.(ast.CompositeNode); ok {
		for _, child := range parent.Children() {
			if err := checkTree(child, depth); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkSizes checks the length of a name. It also checks the names and field counts of the given messages and of their
// nested messages.
func checkSizes(name string, messages []*descriptorpb.DescriptorProto) error {
	if len(name) > maxName {
		return fmt.Errorf("the name %.50q... is longer than %d bytes", name, maxName)
	}
	for _, m := range messages {
		if len(m.Field) > maxFields {
			return fmt.Errorf("the message %.100q has more than %d fields", m.GetName(), maxFields)
		}
		if err := checkSizes(m.GetName(), m.NestedType); err != nil {
			return err
		}
	}
	return nil
}
