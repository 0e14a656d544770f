// SPDX-License-Identifier: Apache-2.0

package deepcopy

import (
	"fmt"
	"io"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

type tags struct{ Tags []string }

type tree struct {
	tags
	Counts   map[string][]int
	Children []*tree
	Pair     [2]*int
	Extra    any
	Total    *big.Int
	Note     *wrapperspb.StringValue
	hidden   int
}

func sample() *tree {
	return &tree{
		tags: tags{[]string{"a"}}, Counts: map[string][]int{"a": {1}}, Children: []*tree{{Counts: map[string][]int{}}, nil},
		Pair: [2]*int{new(1)}, Extra: map[string]any{"a": []any{1}}, Total: big.NewInt(5), Note: wrapperspb.String("a"), hidden: 7,
	}
}

func TestChangesOfACopyLeaveTheOriginal(t *testing.T) {
	original := sample()
	c := Of[*tree](nil)(original)
	if c.hidden != 7 || c.Total.Int64() != 5 || c.Note.GetValue() != "a" || c.Children[1] != nil {
		t.Fatalf("the copy is %+v", c)
	}
	c.Tags[0], c.Counts["a"][0], c.Children[0].Counts["b"], *c.Pair[0], c.Note.Value = "b", 2, nil, 2, "b"
	c.Extra.(map[string]any)["a"].([]any)[0] = 2
	c.Total.Add(c.Total, c.Total)
	want := sample()
	if original.Note.GetValue() != "a" {
		t.Error("the message is shared")
	}
	if original.Note = want.Note; !reflect.DeepEqual(original, want) {
		t.Errorf("the original is %+v", original)
	}
}

func TestTypesWithoutMutableMemoryNeedNoCopy(t *testing.T) {
	type flat struct {
		Name string
		At   time.Time
		sums [2]float64
	}
	if Of[flat](nil) != nil || Parts[*tree, flat](nil) != nil || Parts[*tags, map[string]int](nil) != nil {
		t.Error("there is a function, want nil", flat{}.sums)
	}
}

func TestOnlyPartsThatTheAggregateCanKeepAreCopied(t *testing.T) {
	type names []string
	type event struct {
		Names names
		Err   error
	}
	original := &event{names{"a"}, io.EOF}
	c := Parts[*event, map[int][]string](nil)(original)
	if c.Names[0] = "b"; original.Names[0] != "a" || reflect.ValueOf(c.Err).Pointer() != reflect.ValueOf(io.EOF).Pointer() {
		t.Errorf("the original is %v, the copy %v", original, c)
	}
}

func TestPartsThatTheAggregateCanKeepUnderAnotherTypeAreCopied(t *testing.T) {
	type total struct{ Cents int }
	type order struct{ Total total }
	original := &order{}
	for name, detach := range map[string]func(*order) *order{"address": Parts[*order, *total](nil), "interface": Parts[*order, []any](nil)} {
		if detach == nil || detach(original) == original {
			t.Errorf("an aggregate can keep the order by its %s, but it is not copied", name)
		}
	}
}

func TestPartsInAnInterfaceThatTheAggregateCanKeepAreCopied(t *testing.T) {
	original := map[string]any{"items": []int{1}, "nested": []any{[]int{1}}, "err": io.EOF}
	detach := Parts[map[string]any, []int](nil)
	if detach == nil {
		t.Fatal("an aggregate can keep the items, but nothing is copied")
	}
	c := detach(original)
	c["items"].([]int)[0] = 2
	c["nested"].([]any)[0].([]int)[0] = 2
	want := map[string]any{"items": []int{1}, "nested": []any{[]int{1}}, "err": io.EOF}
	if !reflect.DeepEqual(original, want) || c["err"] != any(io.EOF) {
		t.Errorf("the original is %v, the copy %v", original, c)
	}
}

func TestUnexportedMemoryIsLeftToTheFallback(t *testing.T) {
	type set struct{ has map[int]bool }
	got := Parts[[]set](func(set) set { return set{map[int]bool{2: true}} })([]set{{map[int]bool{1: true}}})
	if !got[0].has[2] {
		t.Errorf("got %v, want the result of the fallback", got)
	}
}

func TestACycleIsReported(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "refers to itself") {
			t.Errorf("the panic is %s", got)
		}
	}()
	loop := &tree{}
	loop.Children = []*tree{loop}
	Of[*tree](nil)(loop)
}
