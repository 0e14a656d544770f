// SPDX-License-Identifier: Apache-2.0

package partitioning

import "testing"

func TestMurmur2IsKafkas(t *testing.T) {
	// Values of Apache Kafka's UtilsTest.
	for in, want := range map[string]int32{
		"21":                         -973932308,
		"foobar":                     -790332482,
		"a-little-bit-long-string":   -985981536,
		"a-little-bit-longer-string": -1486304829,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
		"abc": 479470107,
	} {
		if got := int32(murmur2([]byte(in))); got != want {
			t.Errorf("murmur2(%q) = %d, want %d", in, got, want)
		}
	}
}

func TestMurmur2DropsTheSignOfItsHash(t *testing.T) {
	const want = (1<<31 - 973932308) % 1000
	if got := Murmur2.Partition([]byte("21"), 1000); got != want {
		t.Errorf(`Murmur2.Partition("21", 1000) = %d, want %d`, got, want)
	}
}

func TestAKeyFitsTheSchemesThatPutItThere(t *testing.T) {
	// Of "123456789", CRC-32 is 0xcbf43926 and FNV-1a is 0xbb86b11c, which Sarama takes for a negative number.
	const partitions = 1000
	for want, partition := range map[Set]int32{CRC32.Schemes(): 0xcbf43926 % partitions, FNV1a.Schemes(): (1<<32 - 0xbb86b11c) % partitions} {
		if got := All.Fitting([]byte("123456789"), Position{partition, partitions, 4}); got != want&WithWindow {
			t.Errorf("the whole key fits %q, want %q", got, want&WithWindow)
		}
		if got := All.Fitting([]byte("123456789hour"), Position{partition, partitions, 4}); got != want&KeyOnly {
			t.Errorf("the key without its window fits %q, want %q", got, want&KeyOnly)
		}
	}
}

func TestTheMostKeysWinAVoteAndThenTheOldest(t *testing.T) {
	const m, c, f Set = 1, 2, 4
	for name, tt := range map[string]struct {
		samples []Sample
		want    Set
	}{
		"no keys":                      {nil, KeyOnly},
		"a key that fits nothing":      {[]Sample{{0, 1}}, KeyOnly},
		"keys that fit two":            {[]Sample{{m | c, 1}, {KeyOnly, 2}}, m | c},
		"a stray key comes first":      {[]Sample{{c, 1}, {m, 2}, {m | f, 3}}, m},
		"a stray Java key comes first": {[]Sample{{m, 1}, {c, 2}, {c, 3}}, c},
		"a tie":                        {[]Sample{{m, 2}, {c, 1}}, c},
	} {
		if got := KeyOnly.Vote(tt.samples); got != tt.want {
			t.Errorf("%s: %q wins, want %q", name, got, tt.want)
		}
	}
}
