// SPDX-License-Identifier: Apache-2.0

package cel

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/opt"
)

type (
	country string
	origin  struct {
		Shop string `json:"shop"`
	}
	card struct {
		Country country `json:"country"`
		Parent  *card   `json:"parent"`
	}
	payment struct {
		*origin
		Amount  float64            `json:"amount"`
		Count   uint16             `json:"count,omitempty"`
		ID      uint64             `json:"id"`
		Ratio   float32            `json:"ratio"`
		Fee     *big.Rat           `json:"fee"`
		Card    card               `json:"card"`
		Tip     opt.V[int]         `json:"tip"`
		Note    *string            `json:"user-note"`
		At      time.Time          `json:"at"`
		Took    time.Duration      `json:"took"`
		IP      netip.Addr         `json:"ip"`
		Items   []card             `json:"items"`
		Tags    map[country]string `json:"tags"`
		Extra   any                `json:"extra"`
		Raw     json.RawMessage    `json:"raw"`
		Numbers []int              `json:"numbers"`
		Secret  string             `json:"-"`
		Plain   bool
	}
)

var sample = payment{
	origin: &origin{"tea"}, Amount: 12.5, Count: 3, ID: 1<<63 + 1, Ratio: 0.1, Fee: big.NewRat(1, 4), Card: card{"DE", &card{Country: "FR"}},
	Tip: opt.Some(0), At: time.Date(2027, 1, 2, 3, 0, 0, 0, time.FixedZone("", 3600)), Took: time.Second, IP: netip.MustParseAddr("10.0.0.1"),
	Items: []card{{Country: "DE"}, {Country: "US"}}, Tags: map[country]string{"c": "3", "a": "1", "d": "4", "b": "2"},
	Extra: map[string]any{"score": 0.5, "card": card{Country: "IT"}}, Raw: json.RawMessage(`{"n":9007199254740993}`), Plain: true,
}

// judge returns "true", "false", or the reason why an expression is rejected or fails.
func judge[T any](env *environment, expression string, event T) (verdict string) {
	program, _, err := env.compile(expression)
	if err != nil {
		return "rejected: " + err.Error()
	}
	defer func() {
		if p := recover(); p != nil {
			verdict = "failed: " + p.(error).Error()
		}
	}()
	return fmt.Sprint(evaluate(program, expression, &variables[T]{shapes: env.shapes, event: event}))
}

func environmentOf[T any](t testing.TB) *environment {
	t.Helper()
	env, err := newEnvironment(reflect.TypeFor[T]())
	if err != nil {
		t.Fatal(err)
	}
	return env
}

// check evaluates all expressions at once, so that the race detector sees a shared environment.
func check[T any](t *testing.T, event T, want string, expressions ...string) {
	t.Helper()
	env := environmentOf[T](t)
	var all sync.WaitGroup
	for _, x := range expressions {
		all.Go(func() {
			if got := judge(env, x, event); got != want {
				t.Errorf("%s = %s, want %s", x, got, want)
			}
		})
	}
	all.Wait()
}

var truths = []string{
	`event.amount > 12 && event.amount < 13u && event.count == 3.0 && event.amount != 12`,
	`2 * event.amount == 25 && event.count + 0.5 == 3.5 && event.amount - 2 == 10.5 && 25 / event.amount == 2 && event.count / 2 == 1`,
	`event.id == 9223372036854775809u && event.id > 0 && event.ratio == 0.1 && event.fee == 0.25 && event.Plain`,
	`event.shop == "tea" && event.card.country in ["DE", "AT"] && event.card.parent.country.lowerAscii() == "fr"`,
	"event.card.parent.parent == null && event.`user-note` == null && !has(event.`user-note`) && has(event.tip) && event.tip == 0",
	`event.at.getHours() == 2 && event.at + event.took == timestamp("2027-01-02T02:00:01Z") && event.ip.startsWith("10.")`,
	`event.items.exists(i, i.country == "US") && event.items.last().country == "US" && event.items.first() != event.card && event.items[0] in event.items`,
	`event.tags.a == "1" && "b" in event.tags && !has(event.tags.z) && size(event.numbers) == 0 && event.numbers.sum() == 0`,
	`event.tags.map(k, k) == ["a", "b", "c", "d"] && {3: 0, 1: 0, 4: 0, 2: 0}.filter(k, true) == [1, 2, 3, 4] && event.extra.map(k, k)[0] == "card"`,
	`event.extra.score * 2 == 1 && event.extra.card.country == "IT" && event.raw.n == 9007199254740993 && event.raw.n != 9007199254740992`,
	`[1.5, 2.0].sum() == 3.5 && [event.extra.score, 1].sum() == 1.5 && math.abs(-2) == 2 && event.shop.matches("^t.a$") && event.shop + "s" == "teas"`,
	`size(match.small) == 0 && !has(match.small)`,
}

func TestAnExpressionSeesTheFieldsOfTheJSON(t *testing.T) {
	check(t, sample, "true", truths...)
	check(t, &sample, "true", truths...)
	check(t, payment{}, "false", `event.amount > 0`, `has(event.shop)`, `event.shop == "tea"`, `event.tip != null`, `has(event.count)`, `"a" in event.tags`)
}

func TestEventsOfOtherTypes(t *testing.T) {
	check(t, 7, "true", `event == 7 && event > 6.5`)
	check(t, "tea", "true", `event.endsWith("a")`)
	check(t, map[string]any{"amount": 2.5, "list": []any{1.0, nil}}, "true", `event.amount * 2 == 5 && event.list[1] == null && !has(event.x)`)
	check(t, &descriptorpb.FieldDescriptorProto{TypeName: new("x"), Number: new(int32(4))}, "true", `event.typeName == "x" && event.number == 4.0 && !has(event.options)`)
}

func TestMistakesHaveTheirReason(t *testing.T) {
	env := environmentOf[payment](t)
	big := sample
	big.Numbers = make([]int, 1000)
	ten := "[0,1,2,3,4,5,6,7,8,9]"
	for _, c := range [][3]string{
		{`event.amout > 5`, "rejected", "column 6: undefined field 'amout': payment has shop, amount, count"},
		{`event.card.land == "DE"`, "rejected", "card has country, parent"},
		{`event.Secret == ""`, "rejected", "undefined field"},
		{`match.small.last().amout > 5`, "rejected", "undefined field 'amout'"},
		{`match.small.amount > 5`, "rejected", "first(), last()"},
		{`dyn(match).small == []`, "rejected", "the name of a stage"},
		{`amount > 5`, "rejected", "the variables are event and match"},
		{`now() > event.at`, "rejected", "undeclared reference to 'now'"},
		{"true &&\n event.amount == '5'", "rejected", "line 2, column 15: values of the types double and string are never equal"},
		{`event.shop > 5`, "rejected", "no matching overload"},
		{`event.amount`, "rejected", "type double, not bool"},
		{`event.amount >`, "rejected", "Syntax error"},
		{``, "rejected", "Syntax error"},
		{`event.shop.matches("(")`, "rejected", "invalid matches argument"},
		{`event.shop.replace("", event.shop) == ""`, "rejected", "replace is not allowed"},
		{strings.Repeat(ten+".all(x, ", 5) + "true" + strings.Repeat(")", 5), "rejected", "at most 100000 are allowed"},
		{`[[1]]` + strings.Repeat(".map(l, l + l)", 40) + `.exists(l, 2 in l)`, "", "at most 100000|cost limit"},
		{`event.numbers.all(a, event.numbers.all(b, a == b))`, "failed", "cost limit"},
		{`event.numbers.all(a, event.numbers.sum() == 0)`, "failed", "cost limit"},
		{`[event.numbers]` + strings.Repeat(".map(l, l + l)", 10) + `.exists(l, size(l) == 0) || event.numbers.sum() == 0`, "failed", "cost limit"},
		{`event.count / 0 == 1`, "failed", "event.count / 0 == 1: division by zero"},
		{`event.card.parent.parent.country == "DE"`, "failed", "country"},
		{`event.numbers.filter(n, n > 0).last() > 0`, "failed", "last() of an empty list"},
		{"event.`user-note`.startsWith('a')", "failed", "a value is null"},
		{`event.extra.score`, "failed", "type double, not bool"},
	} {
		got := judge(env, c[0], big)
		if !strings.HasPrefix(got, c[1]) || !slices.ContainsFunc(strings.Split(c[2], "|"), func(want string) bool { return strings.Contains(got, want) }) {
			t.Errorf("%s = %s, want %s with %q", c[0], got, c[1], c[2])
		}
	}
}

func TestOnlyAnExpressionThatNamesAStageReadsTheMatch(t *testing.T) {
	env := environmentOf[payment](t)
	for x, want := range map[string][]string{
		`event.items.all(match, match.country == "DE")`:      nil,
		"has(match.a) && match.`b-c`.all(p, p.amount > 0.0)": {"a", "b-c"},
	} {
		if _, got, err := env.compile(x); err != nil || !slices.Equal(got, want) {
			t.Errorf("the stages of %s = %q, %v, want %q", x, got, err, want)
		}
	}
}

func TestAPatternNeedsTheStagesThatItsConditionsRead(t *testing.T) {
	c, err := Language[payment]()(`size(match.smal) == 0`)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cep.Parse("small:_ -> c within 1m", cep.Conditions[payment]{"c": c}); err == nil || !strings.Contains(err.Error(), `"smal"`) {
		t.Errorf("Parse = %v, want an error about the stage smal", err)
	}
}

func FuzzExpression(f *testing.F) {
	for _, x := range truths {
		f.Add(x)
	}
	env := environmentOf[payment](f)
	f.Fuzz(func(t *testing.T, x string) {
		first, second := judge(env, x, sample), judge(env, x, sample)
		if strings.Contains(first, "internal error") || first[:4] != second[:4] {
			t.Errorf("%s = %s, and then %s", x, first, second)
		}
	})
}

func BenchmarkCondition(b *testing.B) {
	env := environmentOf[payment](b)
	long := sample
	long.Numbers = make([]int, 15_000)
	for name, x := range map[string]string{
		"bounded": `event.amount > 5 && event.card.country != "FR"`, "counted": `event.items.exists(i, i.country == "US")`,
		"at-the-limit": `event.numbers.all(n, n == 0)`,
	} {
		program, _, err := env.compile(x)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				evaluate(program, x, &variables[payment]{shapes: env.shapes, event: long})
			}
		})
	}
}
