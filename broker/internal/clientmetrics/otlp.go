// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers from OpenTelemetry's metrics.proto and common.proto. Each line has the fields of one protobuf message.
const (
	dataResourceMetrics                        = 1
	resourceField, scopeMetricsField           = 1, 2
	resourceAttributes                         = 1
	scopeMetrics                               = 2
	metricName, metricGauge, metricSum         = 1, 5, 7
	dataPoints, sumTemporality, sumIsMonotonic = 1, 2, 3
	pointDouble, pointInt, pointAttributes     = 4, 6, 7
	attributeKey, attributeValue               = 1, 2
	anyString, anyBool, anyInt, anyDouble      = 1, 2, 3, 4
)

const cumulative = 2 // a value of OpenTelemetry's enum AggregationTemporality

// A parser reads OpenTelemetry's MetricsData. It is hand-written because generated code would slow the startup of every
// program that links the broker, and would allocate for a whole push before any limit applies.
type parser struct {
	report
	wants func(metric string) bool
	err   error
}

// parse decodes data, and returns the values of the metrics for which the predicate named wants is true. The report
// does not alias data.
func parse(data []byte, wants func(metric string) bool) (report, error) {
	p := &parser{report: newReport(), wants: wants}
	for resource := range p.fields(data, dataResourceMetrics) {
		common := p.attributes(p.last(resource.bytes, resourceField).bytes, resourceAttributes)
		for scope := range p.fields(resource.bytes, scopeMetricsField) {
			for metric := range p.fields(scope.bytes, scopeMetrics) {
				p.metric(metric.bytes, common)
			}
		}
	}
	return p.report, p.err
}

func (p *parser) metric(msg []byte, common string) {
	name := validText(string(p.last(msg, metricName).bytes))
	if !p.wants(name) {
		return
	}
	data := p.last(msg, metricGauge, metricSum).bytes
	counter := p.last(data, sumTemporality).number == cumulative && p.last(data, sumIsMonotonic).number != 0
	for point := range p.fields(data, dataPoints) {
		own := p.attributes(point.bytes, pointAttributes)
		if !p.reserve(len(name) + len(common) + len(own)) {
			continue
		}
		s := series{name, strings.Trim(common+","+own, ","), counter}
		if v := p.last(point.bytes, pointDouble, pointInt); v.id == pointInt {
			p.values[s] = float64(int64(v.number))
		} else {
			p.values[s] = math.Float64frombits(v.number)
		}
	}
}

// attributes returns the attributes in field id of msg as one string, sorted by key.
func (p *parser) attributes(msg []byte, id protowire.Number) string {
	var all []string
	for a := range p.fields(msg, id) {
		all = append(all, string(p.last(a.bytes, attributeKey).bytes)+"="+p.anyValue(p.last(a.bytes, attributeValue).bytes))
	}
	slices.Sort(all)
	return validText(strings.Join(all, ","))
}

func (p *parser) anyValue(msg []byte) string {
	switch v := p.last(msg, anyString, anyBool, anyInt, anyDouble); v.id {
	case anyBool:
		return strconv.FormatBool(v.number != 0)
	case anyInt:
		return strconv.FormatInt(int64(v.number), 10)
	case anyDouble:
		return strconv.FormatFloat(math.Float64frombits(v.number), 'g', -1, 64)
	default:
		return string(v.bytes)
	}
}

// validText returns s as UTF-8, which Prometheus demands of labels.
func validText(s string) string { return strings.ToValidUTF8(s, "?") }

// A field of a protobuf message has bytes or a number.
type field struct {
	id     protowire.Number
	bytes  []byte
	number uint64
}

// fields returns the fields of msg that have one of the ids. It ends at the parser's first error.
func (p *parser) fields(msg []byte, ids ...protowire.Number) iter.Seq[field] {
	return func(yield func(field) bool) {
		for len(msg) > 0 && p.err == nil {
			f, n := consumeField(msg)
			if p.err = protowire.ParseError(n); p.err != nil || slices.Contains(ids, f.id) && !yield(f) {
				return
			}
			msg = msg[n:]
		}
	}
}

// last returns the last field that has one of the ids, or the zero field if there is none. In protobuf, the last
// occurrence of a field wins.
func (p *parser) last(msg []byte, ids ...protowire.Number) (last field) {
	for f := range p.fields(msg, ids...) {
		last = f
	}
	return last
}

// consumeField returns the first field of msg and its length, which is negative after an error.
func consumeField(msg []byte) (field, int) {
	id, kind, n := protowire.ConsumeField(msg)
	f := field{id: id}
	if n < 0 {
		return f, n
	}
	_, _, tag := protowire.ConsumeTag(msg)
	switch value := msg[tag:n]; kind {
	case protowire.BytesType:
		f.bytes, _ = protowire.ConsumeBytes(value)
	case protowire.VarintType:
		f.number, _ = protowire.ConsumeVarint(value)
	case protowire.Fixed64Type:
		f.number, _ = protowire.ConsumeFixed64(value)
	default:
	}
	return f, n
}
