// SPDX-License-Identifier: Apache-2.0

package derived

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

type avroFormat struct{}

// An avroType is a primitive type with its logical type.
type avroType struct{ primitive, logical string }

var avroTypes = map[Kind]avroType{
	Bool: {"boolean", ""}, Long: {"long", ""}, Double: {"double", ""}, Text: {"string", ""}, Bytes: {"bytes", ""},
	Decimal: {"bytes", "decimal"}, Date: {"int", "date"}, Time: {"long", "time-micros"},
	Timestamp: {"long", "local-timestamp-micros"}, Instant: {"long", "timestamp-micros"},
}

// wrappers maps each kind that has no matching schema type to the name of its wrapper. A wrapper is an Avro record or a
// Protobuf message with a single field, which holds the value as JSON text.
var wrappers = map[Kind]string{Digits: "Decimal", Verbatim: "JSON"}

const wrapped = "value"

func (avroFormat) reduce(t Type) Type { return t }

func (avroFormat) collide(a, b Type) bool {
	return avroTypes[a.Kind].primitive != "" && avroTypes[a.Kind].primitive == avroTypes[b.Kind].primitive
}

func (avroFormat) print(name string, root *record) string {
	return avroPrinter{}.record(namespace, name, root)
}

// An avroPrinter prints a schema, and tracks the wrapper records that it has already defined.
type avroPrinter map[Kind]bool

// record prints a record. The nested records of each field get a namespace of their own.
func (p avroPrinter) record(space, name string, r *record) string {
	fields := []string{fmt.Sprintf(`{"name":%q,"type":{"type":"array","items":"string"},"default":[]}`, absentField)}
	for _, f := range r.fields {
		union := []string{`"null"`}
		for _, b := range f.branches {
			union = append(union, p.branch(space+"."+f.identifier, b))
		}
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":[%s],"default":null}`, f.identifier, strings.Join(union, ",")))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"namespace":%q,"fields":[%s]}`, name, space, strings.Join(fields, ","))
}

func (p avroPrinter) branch(space string, b *branch) string {
	switch t, wrapper := avroTypes[b.Kind], wrappers[b.Kind]; {
	case b.Kind == Object:
		return p.record(space, "Object", b.of)
	case b.Kind == List:
		return fmt.Sprintf(`{"type":"array","items":%s}`, p.record(space+".__items", "Item", b.of))
	case b.Kind == Decimal:
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, b.Precision, b.Scale)
	case t.logical != "":
		return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, t.primitive, t.logical)
	case wrapper == "":
		return strconv.Quote(t.primitive)
	case p[b.Kind]:
		return strconv.Quote(namespace + "." + wrapper)
	default:
		p[b.Kind] = true
		return fmt.Sprintf(`{"type":"record","name":%q,"namespace":%q,"fields":[{"name":%q,"type":"string"}]}`, wrapper, namespace, wrapped)
	}
}

func (f avroFormat) parse(text string) (string, *record) {
	if !strings.Contains(text, namespace) {
		return "", nil
	}
	given, err := avro.Parse(text)
	if err != nil {
		return "", nil
	}
	node, root := given.Root(), &record{}
	name := strings.TrimPrefix(node.Name, namespace+".")
	if !readAvro(root, node) {
		return "", nil
	}
	if own, err := avro.Parse(f.print(name, root)); err != nil || !bytes.Equal(own.Canonical(), given.Canonical()) {
		return "", nil
	}
	return name, root
}

// readAvro reads the fields of node into r. It validates little, because parse compares the canonical forms afterwards.
func readAvro(r *record, node *avro.SchemaNode) bool {
	if node == nil || len(node.Fields) == 0 {
		return false
	}
	for _, given := range node.Fields[1:] {
		name, ok := nameOf(given.Name)
		if !ok || len(given.Type.Branches) < 2 {
			return false
		}
		for _, n := range given.Type.Branches[1:] {
			b := r.add(r.field(name), Type{avroKind(&n), n.Precision, n.Scale})
			if b.Kind == "" || b.Kind == Object && !readAvro(b.of, &n) || b.Kind == List && !readAvro(b.of, n.Items) {
				return false
			}
		}
	}
	return true
}

// avroKind returns "" for a type that is never derived.
func avroKind(n *avro.SchemaNode) Kind {
	for kind, name := range wrappers {
		if slices.ContainsFunc([]string{n.Name, n.Type}, func(given string) bool { return strings.TrimPrefix(given, namespace+".") == name }) {
			return kind
		}
	}
	for kind, t := range avroTypes {
		if t == (avroType{n.Type, n.LogicalType}) {
			return kind
		}
	}
	return map[string]Kind{"record": Object, "array": List}[n.Type]
}

func (f avroFormat) encode(dst []byte, r *row) []byte {
	dst = appendBlock(dst, r.absent, appendSized)
	for _, c := range r.cells {
		if c.branch == nil {
			dst = append(dst, 0)
			continue
		}
		dst = f.appendValue(binary.AppendVarint(dst, int64(1+slices.Index(c.field.branches, c.branch))), c)
	}
	return dst
}

func (f avroFormat) appendValue(dst []byte, c cell) []byte {
	switch c.Kind {
	case Bool:
		return append(dst, byte(integerOf(c)))
	case Long:
		return binary.AppendVarint(dst, integerOf(c))
	case Double:
		return binary.LittleEndian.AppendUint64(dst, bitsOf(c.value))
	case Decimal:
		return appendSized(dst, unscaled(c.value))
	case Date, Time, Timestamp, Instant:
		n, _ := c.Kind.sinceEpoch(c.value)
		return binary.AppendVarint(dst, n)
	case Bytes:
		return appendSized(dst, bytesOf(c.value))
	case Object:
		return f.encode(dst, c.rows[0])
	case List:
		return appendBlock(dst, c.rows, f.encode)
	default:
		return appendSized(dst, c.value.Text())
	}
}

func appendSized[T string | []byte](dst []byte, data T) []byte {
	return append(binary.AppendVarint(dst, int64(len(data))), data...)
}

func appendBlock[T any](dst []byte, items []T, appendItem func([]byte, T) []byte) []byte {
	if len(items) > 0 {
		dst = binary.AppendVarint(dst, int64(len(items)))
	}
	for _, item := range items {
		dst = appendItem(dst, item)
	}
	return append(dst, 0)
}

// integerOf returns a Long, or a Bool as 0 or 1.
func integerOf(c cell) int64 {
	if string(c.value) == "true" {
		return 1
	}
	n, _ := strconv.ParseInt(string(c.value), 10, 64) // 0 for false
	return n
}

func bitsOf(v jsondoc.Value) uint64 {
	// Parsing cannot fail: Type.holds has already checked that v fits a double.
	f, _ := strconv.ParseFloat(string(v), 64)
	return math.Float64bits(f)
}

// unscaled returns the digits of a decimal as an integer in two's complement, big endian.
func unscaled(v jsondoc.Value) []byte {
	// Parsing cannot fail: Type.holds has already checked that v fits the decimal type.
	n, _ := new(big.Int).SetString(strings.Replace(string(v), ".", "", 1), 10)
	size := n.BitLen()/8 + 1
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return n.FillBytes(make([]byte, size))
}
