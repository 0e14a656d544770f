// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/sr"
)

// memory is a registry for tests. It checks no compatibility and has no GUIDs.
type memory struct {
	mu       sync.Mutex
	schemas  []sr.Schema      // by id - 1
	subjects map[string][]int // ids, by version - 1
}

func newMemory() *backend { return &backend{api: &memory{subjects: map[string][]int{}}, local: true} }

var errNotInMemory = &sr.ResponseError{ErrorCode: codeNoSchema}

// idOf returns 0 for a new schema.
func (m *memory) idOf(s sr.Schema) int {
	return 1 + slices.IndexFunc(m.schemas, func(x sr.Schema) bool {
		return x.Type == s.Type && x.Schema == s.Schema && slices.Equal(x.References, s.References)
	})
}

func (m *memory) version(subject string, number int) (sr.SubjectSchema, error) {
	ids := m.subjects[subject]
	if number == latest {
		number = len(ids)
	}
	if number < 1 || number > len(ids) {
		return sr.SubjectSchema{}, errNotInMemory
	}
	id := ids[number-1]
	return sr.SubjectSchema{Subject: subject, Version: number, ID: id, Schema: m.schemas[id-1]}, nil
}

func (m *memory) RegisterSchema(_ context.Context, subject string, s sr.Schema, _, _ int) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := m.idOf(s)
	if id == 0 {
		m.schemas = append(m.schemas, s)
		id = len(m.schemas)
	}
	if !slices.Contains(m.subjects[subject], id) {
		m.subjects[subject] = append(m.subjects[subject], id)
	}
	return id, nil
}

func (m *memory) LookupSchema(_ context.Context, subject string, s sr.Schema) (sr.SubjectSchema, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.version(subject, 1+slices.Index(m.subjects[subject], m.idOf(s)))
}

func (m *memory) SchemaByID(_ context.Context, id int) (sr.Schema, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id < 1 || id > len(m.schemas) {
		return sr.Schema{}, errNotInMemory
	}
	return m.schemas[id-1], nil
}

func (m *memory) SchemaByGUID(context.Context, string) (sr.SubjectSchema, error) {
	return sr.SubjectSchema{}, errNotInMemory
}

func (m *memory) SchemaByVersion(_ context.Context, subject string, number int) (sr.SubjectSchema, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.version(subject, number)
}

func (m *memory) SubjectVersions(_ context.Context, subject string) (numbers []int, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.subjects[subject] {
		numbers = append(numbers, i+1)
	}
	return numbers, nil
}
