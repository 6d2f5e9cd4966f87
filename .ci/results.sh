# shellcheck shell=bash
# Functions by which .ci/test runs `go test`, shows progress and sums up. The records in the file
# $results are described in report.awk.

report="$PWD/.ci/report.awk"
# Without this option, mawk reads a pipe in large blocks.
awk=(awk)
! awk -W version 2>&1 | grep -q mawk || awk=(awk -W interactive)

begin_run() {
	work=$(mktemp -d)
	results="$work/results"
	: >"$results"
	trap end_run EXIT
	trap 'exit 1' HUP INT TERM
	mkdir -p "$KEEPMESH_LOGS"
	rm -f "$KEEPMESH_LOGS"/*.log
	show_progress &
}

end_run() {
	[ -z "${background:-}" ] || kill "$background" 2>/dev/null
	[ ! -s "$work/session" ] || kill -- "-$(cat "$work/session")" 2>/dev/null
	rm -rf "$work"
}

is_defined() { [ "$(type -t "$1")" = function ]; }

# Runs a command at the lowest priority. It gets a session of its own, because the kernel shares the
# CPUs among sessions before it looks at niceness.
at_lowest_priority() {
	# shellcheck disable=SC2016 # the inner shell expands them
	setsid -w sh -c 'echo $$ >"$0"; echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"' "$work/session" "$@"
	local status=$?
	: >"$work/session"
	return $status
}

start_background() { # PART...
	: >"$work/background"
	(
		results="$work/background"
		GO="at_lowest_priority $GO"
		export -n GO
		for part; do
			! is_defined "background_$part" || "background_$part"
		done
	) &
	background=$!
}

finish_background() {
	[ -n "$background" ] || return 0
	! kill -0 "$background" 2>/dev/null || step "the tests in the background"
	wait "$background" || note_broken "the tests in the background"
	background=""
	cat "$work/background" >>"$results"
}

step() { # NAME
	echo "== $1 (at $SECONDS s)"
	echo "$1" >"$work/step"
}

# Prints a line every minute, because a compiler or a guest can be silent for longer.
show_progress() {
	local second
	for ((second = 1; second <= 86400; second++)); do
		sleep 1
		[ -d "$work" ] || return 0
		((second % 60)) || echo "== still running: $(cat "$work/step") (at $SECONDS s)"
	done
}

note_broken() { printf 'broken\t%s\n' "$1" >>"$results"; }

cannot_run() { # PART REASON
	if [ "${HA_REQUIRE:-}" = all ]; then
		note_broken "$1 cannot run: ${2//$'\n'/ }"
	else
		printf 'skip\tpart\t%s\t%s\n' "$1" "${2//$'\n'/ }" >>"$results"
	fi
}

# Runs `go test`, and records the results. vet is off because the linter runs it.
go_test() { # ARGUMENT...
	local own status
	own=$(mktemp -p "$work")
	$GO test -v -vet=off "$@" 2>&1 | tee -a "$KEEPMESH_LOGS/all.log" |
		"${awk[@]}" -v results="$own" -v each_test="${each_test:-0}" -f "$report"
	status=${PIPESTATUS[0]}
	cat "$own" >>"$results"
	if grep -qE '^(fail|broken)' "$own"; then
		return
	elif [ "$status" != 0 ]; then
		note_broken "go test $* exited with $status"
	elif [ ! -s "$own" ]; then
		note_broken "go test $* selected no test"
	fi
}

# Runs a command that counts as one test, and prints its output only if it fails.
command_test() { # NAME COMMAND...
	local name=$1 log="$work/command"
	shift
	if "$@" >"$log" 2>&1; then
		printf 'ok  \t%s\n' "$name"
		printf 'pass\tcommand\t%s\n' "$name" >>"$results"
	else
		cat "$log"
		note_broken "$name"
	fi
	cat "$log" >>"$KEEPMESH_LOGS/all.log"
}

# Turns the failures with a measured stall into repetitions, and prints their tests.
take_stalled() {
	awk -F '\t' -v OFS='\t' -v names="$work/stalled" '
		$1 == "fail" && $4 != "" {
			$1 = "repeat"
			$4 = "it failed while the machine stalled for " $4
			print "== repeating " $3 ": " $4 >"/dev/stderr"
			print $3 >names
		}
		{ print }
		END { printf "" >>names }' "$results" >"$results.new"
	mv "$results.new" "$results"
	cat "$work/stalled"
	rm "$work/stalled"
}

# Makes all failures so far final.
refuse_repeats() {
	awk -F '\t' -v OFS='\t' '$1 == "fail" { $4 = "" } { print }' "$results" >"$results.new"
	mv "$results.new" "$results"
}

# Prints the tests that took longest. A test's time is the sum of its parallel subtests.
print_slowest() {
	local slowest
	slowest=$(grep '^time' "$results" | sort -t $'\t' -k 4,4nr | head -n 20 |
		awk -F '\t' '{ sub(/^github.com\/keepmesh\/keepmesh\//, "", $2); printf "  %4d s  %s %s\n", $4, $2, $3 }')
	[ -z "$slowest" ] || printf 'Slowest:\n%s\n' "$slowest" | tee -a "${GITHUB_STEP_SUMMARY:-/dev/null}"
}

# Prints what did not run, what was repeated and what failed. It fails if anything did.
summary() {
	refuse_repeats
	echo "== finished after $SECONDS s; the whole output is in $KEEPMESH_LOGS/all.log"
	print_slowest
	awk -F '\t' '
		{ sub(/^github.com\/keepmesh\/keepmesh\//, "", $2) }
		$1 == "pass" { passed++ }
		$1 == "skip" && $4 ~ /^second tier: / { second++; next }
		$1 == "skip" {
			skipped++
			if (!($4 in skips)) reasons[++count] = $4
			skips[$4] = skips[$4] "\n      " $2 " " $3
		}
		$1 == "repeat" { repeats = repeats "\n  " $2 " " $3 ": " $4 }
		$1 == "message" { messages[$2 " " $3] = messages[$2 " " $3] "\n      " $4 }
		$1 == "fail" || $1 == "broken" { failures[++failed] = $2 " " $3 }
		END {
			if (second) print second " tests are left to `make test-full`."
			if (count) print "Not run:"
			for (n = 1; n <= count; n++) print "  " reasons[n] skips[reasons[n]]
			if (repeats) print "Repeated:" repeats
			if (failed) print "Failed:"
			for (n = 1; n <= failed; n++) print "  " failures[n] messages[failures[n]]
			printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
			exit failed > 0
		}' "$results" | tee -a "${GITHUB_STEP_SUMMARY:-/dev/null}"
	return "${PIPESTATUS[0]}"
}
