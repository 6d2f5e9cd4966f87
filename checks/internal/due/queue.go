// Package due orders numbers by when they are due: the checkers of a Machine by
// their next check, the connections of TCP_CHECK by their time limit.
package due

// Queue is a heap of distinct numbers, ordered by when they are due. Ties are broken by number, so
// that the order is the same in every round and no interval jitters. The zero Queue is empty.
type Queue[N ~int32, T ~int64] struct {
	order []N     // the heap
	at    []T     // by number
	place []int32 // by number, its index in order plus one; 0 if not queued
}

// Set makes a number due at an instant, whatever it was before.
func (q *Queue[N, T]) Set(n N, at T) {
	if more := int(n) + 1 - len(q.at); more > 0 {
		q.at, q.place = append(q.at, make([]T, more)...), append(q.place, make([]int32, more)...)
	}
	q.at[n] = at
	if !q.Has(n) {
		q.order = append(q.order, n)
		q.place[n] = int32(len(q.order))
	}
	q.settle(int(q.place[n]) - 1)
}

// Remove takes a number out. At still returns when it was due.
func (q *Queue[N, T]) Remove(n N) {
	if !q.Has(n) {
		return
	}
	i, last := int(q.place[n])-1, len(q.order)-1
	q.swap(i, last)
	q.order, q.place[n] = q.order[:last], 0
	if i < last {
		q.settle(i)
	}
}

// Has reports whether n is queued.
func (q *Queue[N, T]) Has(n N) bool { return int(n) < len(q.place) && q.place[n] != 0 }

// At is the instant that a number was given last.
func (q *Queue[N, T]) At(n N) T {
	if int(n) >= len(q.at) {
		return 0
	}
	return q.at[n]
}

// First is the number that is due first, and when; false where there is none.
func (q *Queue[N, T]) First() (N, T, bool) {
	if len(q.order) == 0 {
		return 0, 0, false
	}
	return q.order[0], q.at[q.order[0]], true
}

func (q *Queue[N, T]) less(i, j int) bool {
	a, b := q.order[i], q.order[j]
	if x, y := q.at[a], q.at[b]; x != y {
		return x < y
	}
	return a < b
}

func (q *Queue[N, T]) swap(i, j int) {
	q.order[i], q.order[j] = q.order[j], q.order[i]
	q.place[q.order[i]], q.place[q.order[j]] = int32(i+1), int32(j+1)
}

// settle sifts the element at i up or down to its place.
func (q *Queue[N, T]) settle(i int) {
	for i > 0 && q.less(i, (i-1)/2) {
		q.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		child := 2*i + 1
		if child+1 < len(q.order) && q.less(child+1, child) {
			child++
		}
		if child >= len(q.order) || !q.less(child, i) {
			return
		}
		q.swap(i, child)
		i = child
	}
}
