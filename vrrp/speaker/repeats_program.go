package speaker

import (
	"cmp"
	"slices"

	"golang.org/x/net/bpf"
)

// The kernel runs both filters of a LAN for every advert, so they must not compare it with all 255
// instances. The listed adverts are sorted by their heads, which contain the VRID, and are split into
// buckets. A filter skips whole buckets, and searches only one.
const (
	bucketSize  = 16
	entryLength = 5 // instructions for each listed advert
	sourceSlot  = 0 // the word of scratch memory that has the packet's source address
)

// filterVerdicts are the instructions that end a filter for a listed advert, and for any other.
type filterVerdicts struct{ hit, miss bpf.RetConstant }

// repeatProgram builds a filter that passes only the listed adverts or, if listed is false, all
// other adverts that onlyAdverts4 passes.
func repeatProgram(list []repeatedAdvert, listed bool) []bpf.RawInstruction {
	pass := bpf.RetConstant{Val: 0xffff}
	verdicts := filterVerdicts{miss: pass}
	if listed {
		verdicts = filterVerdicts{hit: pass}
	}
	program := slices.Clone(adverts4[:len(adverts4)-1])
	// Each field is loaded once, because the kernel expands a load from the packet to about ten
	// instructions, and limits a filter's size by net.core.optmem_max.
	program = append(program,
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: offsetTail + 4, SkipTrue: 1},
		verdicts.miss,
		bpf.LoadAbsolute{Off: offsetSource, Size: 4},
		bpf.StoreScratch{Src: bpf.RegA, N: sourceSlot},
		bpf.LoadAbsolute{Off: offsetTail, Size: 4},
		bpf.TAX{},
		bpf.LoadAbsolute{Off: offsetHead, Size: 4},
	)
	byHead := func(a, b repeatedAdvert) int { return cmp.Compare(a.head, b.head) }
	for bucket := range slices.Chunk(slices.SortedFunc(slices.Values(list), byHead), bucketSize) {
		search := bucketSearch(bucket, verdicts)
		lastHead := bucket[len(bucket)-1].head
		program = append(program, bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: lastHead, SkipTrue: uint8(len(search))})
		program = append(program, search...)
	}
	return mustAssemble(append(program, verdicts.miss))
}

// bucketSearch returns the instructions that look a packet up in one bucket, and end the filter. They
// expect the packet's head in register A, its tail in register X, and its source in sourceSlot.
func bucketSearch(bucket []repeatedAdvert, verdicts filterVerdicts) []bpf.Instruction {
	var search []bpf.Instruction
	for n, r := range bucket {
		toMiss := uint8((len(bucket) - n - 1) * entryLength) // from the end of this entry
		search = append(search,
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: r.head, SkipTrue: entryLength - 1},
			bpf.TXA{},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: r.tail, SkipTrue: toMiss + 2},
			bpf.LoadScratch{Dst: bpf.RegA, N: sourceSlot},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: r.source, SkipTrue: toMiss + 1, SkipFalse: toMiss},
		)
	}
	return append(search, verdicts.miss, verdicts.hit)
}
