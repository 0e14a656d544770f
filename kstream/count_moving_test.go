// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

const shortTextBytes = 40

// A shortText has no pointers, so its single panes are kept in memory too.
type shortText struct{ Letters [shortTextBytes]byte }

func (s shortText) text() string { return strings.TrimRight(string(s.Letters[:]), "\x00") }

func (s shortText) add(more string) shortText {
	copy(s.Letters[len(s.text()):], more)
	return s
}

func shortTexts(w letterWindows) letterTable {
	a := agg.Of(func() shortText { return shortText{} }, shortText.add).Merge(func(a, b shortText) shortText { return a.add(b.text()) })
	return w.Aggregate("st", a, ktable.Values(serde.JSON[shortText]())).MapValues(shortText.text)
}

func TestMovingCountWindowsAreThoseOfTheModel(t *testing.T) {
	rnd := testkit.Rand(t)
	for _, spec := range []window.CountSpec{
		window.Count(4).Every(1), window.Count(21).Every(2), window.Count(12).Every(1).OrAfter(ms(25)),
		window.Count(16).Every(1), window.Count(150).Every(1), window.Count(100).Every(3), window.Count(140).Every(2),
		window.Count(40).Every(1).OrAfter(ms(80)), window.Count(200).Every(2).OrAfter(ms(300)),
		window.Count(20).Every(4).OrAfter(ms(40)), window.Count(40).Every(2).OrAfter(ms(80)),
	} {
		var input []plan.Raw
		for i := range int64(800) {
			at := i + i/500*1000 + rnd.Int64N(20)
			input = append(input, plan.Raw{Key: []byte{byte('x' + rnd.IntN(2))}, Value: []byte{byte('a' + rnd.IntN(26))}, Timestamp: at})
		}
		builds := []func(letterWindows) letterTable{concatenations["merging aggregate"], concatenations["reduce"]}
		if windowspec.Count(spec).Size() <= shortTextBytes {
			builds = append(builds, shortTexts)
		}
		for _, build := range builds {
			compareCounts(t, rnd, crashsim.Backends()["memory"], build, spec, window.OnClose, input)
		}
	}
}

func mergingLetters(t *testing.T, spec window.CountSpec, merge func(a, b string) string) *testdriver.Driver {
	return testdriver.New(t, letterTopology(spec, window.OnClose, func(w letterWindows) letterTable {
		return w.Aggregate("st", agg.Of(func() string { return "" }, func(a, v string) string { return a + v }).Merge(merge))
	}), processor.Config{OnProcessError: processor.Skip()})
}

func TestAMovingWindowOfAThousandRecordsTakesFewMerges(t *testing.T) {
	merges := 0
	d := mergingLetters(t, window.Count(1000).Every(1).OrAfter(ms(10)), func(a, _ string) string { merges++; return a })
	sendLetters(d, 1, "k", strings.Repeat("a", 2000))
	sendLetters(d, 10_000, "k", "-")
	if results := len(readWindows(d)); results != 2000 || merges > 25*results {
		t.Errorf("%d results took %d merges", results, merges)
	}
}

func TestAKeyThatWasForgottenMeetsNoneOfItsOldPanes(t *testing.T) {
	for _, size := range []int{9, 20} {
		d := testdriver.New(t, letterTopology(window.Count(size).Every(1).OrAfter(ms(100)), window.OnClose, shortTexts))
		sendLetters(d, 1, "k", "aaaaaaaaa")
		sendLetters(d, 1000, "k", strings.Repeat("b", size))
		if got, want := readWindows(d), "k0 "+strings.Repeat("b", size); !slices.Contains(got, want) {
			t.Errorf("got %v, want %v in it", got, want)
		}
	}
}

func TestARecordWhoseMergePanicsIsInNoMovingWindow(t *testing.T) {
	d := mergingLetters(t, window.Count(16).Every(1), func(a, b string) string {
		if len(a+b) == 16 && strings.HasSuffix(b, "!") {
			panic("no")
		}
		return a + b
	})
	sendLetters(d, 1, "k", "abcdefghijklmno!p!q")
	if got, want := readWindows(d), []string{"k0 abcdefghijklmnop", "k1 bcdefghijklmnopq"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestARecordWhoseMergePanicsLeavesNoPaneInMemory(t *testing.T) {
	a := agg.Of(func() shortText { return shortText{} }, shortText.add).Merge(func(a, b shortText) shortText {
		if b.text() == "!" {
			panic("no")
		}
		return a.add(b.text())
	})
	d := testdriver.New(t, letterTopology(window.Count(16).Every(1).OrAfter(ms(100)), window.OnClose, func(w letterWindows) letterTable {
		return w.Aggregate("st", a, ktable.Values(serde.JSON[shortText]())).MapValues(shortText.text)
	}), processor.Config{OnProcessError: processor.Skip()})
	sendLetters(d, 1, "k", "a")
	sendLetters(d, 50, "k", "bcdefghijklmno!")
	sendLetters(d, 120, "k", "pq") // the first window has ended, so "p" completes none
	if got, want := readWindows(d), []string{"k0 abcdefghijklmno", "k1 bcdefghijklmnopq"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAWindowThatFailsAsItsTimeEndsLeavesTheOthersWhole(t *testing.T) {
	for _, size := range []int{5, 20} {
		d := mergingLetters(t, window.Count(size).Every(1).OrAfter(ms(100)), func(a, b string) string {
			if a+b == "bcd" {
				panic("no")
			}
			return a + b
		})
		sendLetters(d, 1, "k", "abcd")
		sendLetters(d, 1000, "k", "xy")
		sendLetters(d, 2000, "k", "-")
		if got, want := readWindows(d), []string{"k0 abcd", "k2 cd", "k3 d", "k0 xy", "k1 y"}; !slices.Equal(got, want) {
			t.Errorf("size %d: got %v, want %v", size, got, want)
		}
	}
}

func TestReduceGetsPanesOfOneRecordOneByOne(t *testing.T) {
	d := testdriver.New(t, letterTopology(window.Count(20).Every(1), window.OnClose, func(w letterWindows) letterTable {
		return w.Reduce("st", func(a, b string) string { return a + b[:1] })
	}))
	sendLetters(d, 1, "k", "abcdefghijklmnopqrst")
	if got, want := readWindows(d), []string{"k0 abcdefghijklmnopqrst"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMergedPanesThatAreNullAreNotEncoded(t *testing.T) {
	values := serde.String
	values.IsNull = func(s string) bool { return s == "" }
	values.Append = func(dst []byte, s string) ([]byte, error) {
		if s == "" {
			t.Error("Append got a null")
		}
		return append(dst, s...), nil
	}
	join := func(a, b string) string { return a + strings.Trim(b, "a") }
	d := testdriver.New(t, letterTopology(window.Count(16).Every(1), window.OnClose, func(w letterWindows) letterTable {
		return w.Aggregate("st", agg.Of(func() string { return "" }, join).Merge(join), ktable.Values(values))
	}))
	sendLetters(d, 1, "k", strings.Repeat("a", 15)+"b")
	if got, want := readWindows(d), []string{"k0 b"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// keyLetters returns a record of one key for each letter.
func keyLetters(text string) (input []plan.Raw) {
	for _, c := range []byte(text) {
		input = append(input, plan.Raw{Key: []byte("k"), Value: []byte{c}, Timestamp: 1})
	}
	return input
}

func TestPanesThatHaveLeftTheirWindowsLeaveTheCache(t *testing.T) {
	top := letterTopology(window.Count(10).Every(1), window.OnClose, concatenations["reduce"])
	l := newLives(t, testkit.Rand(t), crashsim.Backends()["memory"], top, keyLetters(strings.Repeat("a", 60_000)))
	l.stop()
	l.cacheBytes = 1 << 30
	l.start()
	defer l.stop()
	for some := range slices.Chunk(l.input, 3000) {
		l.must(l.task.Process(l.plan.Subs[0].Name, some))
		l.commit()
	}
	if _, cached := l.stores[0].Bytes(); cached > 2<<20 {
		t.Errorf("the cache takes %d bytes for ten panes", cached)
	}
}

// An unfinished commit may remove a key's head and leave its panes.
func TestAKeyWithoutAHeadMeetsNoneOfItsStoredPanes(t *testing.T) {
	top := letterTopology(window.Count(3).Every(1).OrAfter(ms(100)), window.OnClose, concatenations["reduce"])
	input := keyLetters("abxyz")
	l := newLives(t, testkit.Rand(t), crashsim.Backends()["memory"], top, input)
	l.input = input[:2]
	l.run()
	l.logs["st"] = append(l.logs["st"], statestore.Change{Key: []byte("\x01k")})
	l.input = input
	l.start()
	if outs := l.run(); len(outs) != 1 || string(outs[0].Value) != "xyz" {
		t.Errorf("got %v, want only xyz", outs)
	}
}
