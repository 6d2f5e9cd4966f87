# shellcheck shell=bash
# Functions by which .ci/test selects the tests of test/e2e, runs them and repeats them.
# shellcheck disable=SC2154 # .ci/test sets e2e, and results.sh sets work

# How many labs run at once if they need an idle machine. A prober takes a quarter of a CPU. The limit is maxLabs
# in test/e2e.
few=$(($(nproc) < 8 ? 2 * $(nproc) : 16))

# Prints the tests whose tags in .ci/labs satisfy a condition in awk, each followed by the rows that CI runs.
# Besides the tags, it knows rows, and rtnl for a test with RTNL in its name.
list_labs() { # CONDITION
	grep -ho '^func Test\w*' $e2e/*_test.go | cut -d ' ' -f 2 | grep -vx TestMain | awk '
		function has(tag) { return index(tags[$1] " ", " " tag " ") > 0 }
		NR == FNR { tags[$1] = $0; next }
		{
			first = has("first"); idle = has("idle"); browser = has("browser"); third = has("third"); race = has("race")
			rtnl = /RTNL/
			rows = split(tags[$1], row, " row=") > 1
		}
		'"$1"' {
			if (!rows) print $1
			for (n = 2; n in row; n++) print $1 "/" row[n]
		}' .ci/labs -
}

# Turns the names of tests and subtests on standard input into an argument of -run, which is never empty.
as_pattern() { sed 's|/|$/^|g; s|.*|^&$|' | paste -sd '|' | sed 's|^$|^$|'; }

# Prints an argument of -run for all rows of some tests.
labs_where() { list_labs "$1" | cut -d / -f 1 | uniq | as_pattern; } # CONDITION

# Runs the rows of some tests that belong in CI. go reports no error for a subtest that does not exist.
run_rows() { # CONDITION [FLAG...]
	local condition=$1 row
	shift
	run_labs "$(list_labs "$condition" | as_pattern)" "$@"
	for row in $(list_labs "$condition" | grep /); do
		grep -qE -e "--- (PASS|FAIL|SKIP): $row " -e "^--- (FAIL|SKIP): ${row%%/*} " "$KEEPMESH_LOGS/all.log" ||
			note_broken ".ci/labs names the row $row, which has not run"
	done
}

# Runs tests of test/e2e. A test whose failure a stall of the machine explains is left to repeat_labs.
run_labs() { # RUN [FLAG...]
	local -x KEEPMESH_SLOW=1
	local each_test=1 run=$1
	shift
	refuse_repeats
	go_test -count=1 -timeout 45m -run "$run" "$@" $e2e
	local test selection
	for test in $(take_stalled); do
		selection=$(tr '|' '\n' <<<"$run" | grep -F "^$test\$/" | paste -sd '|') # the same rows as before
		printf '%s\t%s\n' "$KEEPMESH_BIN" "${selection:-^$test\$}" >>"$work/repeats"
	done
}

# Runs the labs that a stall has disturbed once more. Nothing else runs by then, because a hypervisor
# that limits its guest stalls it most while all CPUs are busy.
repeat_labs() {
	[ -s "$work/repeats" ] || return 0
	step "the labs that failed during a stall"
	local each_test=1 binary selection
	while IFS=$'\t' read -r binary selection; do
		KEEPMESH_SLOW=1 KEEPMESH_BIN="$binary" go_test -count=1 -timeout 45m -run "$selection" -parallel "$few" $e2e </dev/null
	done <"$work/repeats"
}
