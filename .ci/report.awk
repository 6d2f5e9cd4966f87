# Condenses the output of `go test -v`. It prints a line for each package, and the output of each
# failed test. With each_test=1 it also prints a line for each test that passes.
#
# It appends one record with tab-separated fields to the file $results for each outcome:
#
#   pass    PACKAGE TEST
#   skip    PACKAGE TEST REASON
#   fail    PACKAGE TEST STALL   STALL is set if the test may be repeated
#   time    PACKAGE TEST SECONDS
#   broken  PACKAGE              it did not build, or did not run to its end
#   repeat  PACKAGE TEST TEXT    the test has repeated a measurement by itself
#   message PACKAGE TEST TEXT    one of the last messages of a failed test or of its subtests, or,
#                                without TEST, a line that shows where a broken package stopped

function say(line) {
	print line
	fflush()
}

function top_level(test) {
	sub(/\/.*/, "", test)
	return test
}

function record(kind, test, detail) {
	kinds[++records] = kind
	tests[records] = test
	details[records] = detail
}

function last_message(test,    text) {
	text = message[test]
	sub(/^ *[^ ]+\.go:[0-9]+: /, "", text)
	gsub(/\t/, " ", text)
	return text
}

# Records the first lines of a failed test's last messages, without those that only introduce a log.
# Go does not mark errors, and a test may log a lot after one.
function record_messages(test,    lines, count, n, kept, total) {
	count = split(output[test], lines, "\n")
	for (n = 1; n <= count; n++) {
		if (lines[n] !~ /^ *[^ ]+\.go:[0-9]+: / || lines[n] ~ /: (output of [^ ]+|the adverts of this lab): /) continue
		sub(/^ */, "", lines[n])
		gsub(/\t/, " ", lines[n])
		kept[++total] = substr(lines[n], 1, 400)
	}
	for (n = 1; n <= total; n++) {
		if (n > total - kept_messages) record("message", top_level(test), kept[n])
	}
}

function record_clue(line) {
	gsub(/\t/, " ", line)
	sub(/^ */, "", line)
	if (line != "" && !(line in clues)) record("message", "", substr(line, 1, 400))
	clues[line] = 1
}

# Records the last lines of a package that did not run to its end.
function record_last_lines(    n) {
	for (n = lines_read - kept_lines + 1; n <= lines_read; n++) record_clue(last_lines[n % kept_lines])
}

# Records the first lines of a crash, which name the running tests, and the first places in tests.
function record_crash(line) {
	if (crashed <= 6) {
		record_clue(line)
	} else if (line ~ /_test\.go:[0-9]+/ && places++ < 12) {
		sub(/ \+0x.*/, "", line)
		record_clue(line)
	}
}

# Returns the stall that a test or one of its parents has measured.
function stall_of(test) {
	while (!(test in stall) && sub(/\/[^\/]*$/, "", test)) {}
	return (test in stall) ? stall[test] : ""
}

# Returns a stall if each failure below a top-level test has one, and none has violated safety.
function excuse(top,    test, found) {
	if (top in violated) return ""
	for (test in failed) {
		if (top_level(test) != top || (test in has_failed_child)) continue
		found = stall_of(test)
		if (found == "") return ""
	}
	return found
}

# Adds a test's time to that of its top-level test. The time of a test with parallel subtests is left out,
# because it is either zero or includes their wait for a turn.
function add_time(test, elapsed,    parent) {
	if (test in has_parallel_child) return
	for (parent = test; sub(/\/[^\/]*$/, "", parent); ) {
		if (parent in is_timed) return
	}
	is_timed[test] = 1
	seconds[top_level(test)] += substr(elapsed, 2)
}

function end_test(outcome, test, line,    parent) {
	if (outcome == "SKIP") {
		record("skip", test, last_message(test))
	} else if (outcome == "FAIL") {
		failed[test] = 1
		parent = test
		while (sub(/\/[^\/]*$/, "", parent)) has_failed_child[parent] = 1
		if (test == top_level(test)) record("fail", test)
		record_messages(test)
		if (test in violated) record("message", test, "it has violated safety")
		printf "%s\n%s", line, output[test]
		fflush()
	} else if (test == top_level(test)) {
		record("pass", test)
		if (each_test) say("ok  \t" test " " $4)
	}
	delete output[test]
}

function end_package(package, is_ok,    n, failures, test) {
	if (!is_ok && !crashed && !finished) record_last_lines()
	for (n = 1; n <= records; n++) {
		if (kinds[n] == "fail") {
			failures++
			details[n] = excuse(tests[n])
		}
		print kinds[n] "\t" package "\t" tests[n] "\t" details[n] >>results
	}
	for (test in seconds) {
		if (seconds[test] >= 1) print "time\t" package "\t" test "\t" int(seconds[test]) >>results
	}
	if (!is_ok && (crashed || !finished || !failures)) {
		printf "%s%s", output[current], outside
		print "broken\t" package >>results
	}
	records = crashed = finished = places = 0
	current = outside = ""
	split("", output)
	split("", message)
	split("", failed)
	split("", has_failed_child)
	split("", stall)
	split("", violated)
	split("", seconds)
	split("", is_timed)
	split("", has_parallel_child)
	split("", clues)
	split("", last_lines)
}

BEGIN {
	kept_lines = 8
	kept_messages = 20
}

{ sub(/\r$/, "") } # a guest's console

/^(ok  |FAIL|\?   )\t/ {
	end_package($2, $1 != "FAIL")
	if ($1 != "?") say($0)
	next
}
!crashed && /^(panic|fatal error): / {
	record_last_lines()
	crashed = 1
}
crashed {
	record_crash($0)
	if (crashed++ <= 60) say($0)
	next
}
{ last_lines[++lines_read % kept_lines] = $0 }
/^=== (RUN|CONT|NAME) / { current = $3; next }
/^=== PAUSE / {
	for (parent = $3; sub(/\/[^\/]*$/, "", parent); ) has_parallel_child[parent] = 1
	next
}
/^=== ATTR / {
	current = $3 # go does not name the test again before its next message
	if ($4 == "stall") stall[$3] = $5 " " $6
	if ($4 == "safety") violated[top_level($3)] = 1
	next
}
# The results of subtests follow that of their top-level test. Elsewhere an indented one is quoted text.
/^--- (PASS|FAIL|SKIP): / || (current == "" && /^ +--- (PASS|FAIL|SKIP): /) {
	add_time($3, $4)
	end_test(substr($2, 1, 4), $3, $0)
	current = ""
	next
}
/^(PASS|FAIL)$/ { finished = 1; next }
current == "" {
	# The compiler's errors arrive before any result.
	if (/^# / || /^[^ ]+\.go:[0-9]+/ || /^go: /) say($0)
	else outside = outside $0 "\n"
	next
}
{
	output[current] = output[current] $0 "\n"
	if (/^ *[^ ]+\.go:[0-9]+: /) message[current] = $0
	if (/^ *[^ ]+\.go:[0-9]+: repeating the measurement/) record("repeat", current, last_message(current))
}
END { printf "%s%s", output[current], outside }
