# shellcheck shell=bash
# The parts of .ci/test that `make soak` runs. SOAK is the duration of each search.
# shellcheck disable=SC2046,SC2154 # lists of packages are split, and .ci/test sets e2e

guest_soak="${SOAK:-20m}" # by the guest's clock, which can be much slower
SOAK="${SOAK:-1h}"

# Runs the tests whose names contain one of some patterns. It fails for each pattern that runs no test.
soak_tests() { # DURATION PACKAGE "PATTERN..." [FLAG...]
	local -x KEEPMESH_SOAK=$1
	local each_test=1 package=$2 patterns=$3 pattern earlier
	shift 3
	earlier=$(wc -l <"$results")
	go_test -count=1 -timeout 0 -run "${patterns// /|}" "$package" "$@"
	for pattern in $patterns; do
		tail -n +$((earlier + 1)) "$results" | grep -E '^(pass|fail)' | cut -f 3 | grep -qE "$pattern" ||
			note_broken "$pattern has run no test in $package"
	done
}

part_soak-simulations() {
	soak_tests "$SOAK" ./internal/sim TestSoak
	soak_tests "$SOAK" ./internal/cluster/clonecheck TestSoak
	soak_tests 1 ./internal/sim TestFailoversUnderLoss
	soak_tests 1 ./internal/fencing/lease TestModelWithLargeBounds
	soak_tests 1 ./internal/spread TestSearch
	soak_tests "" ./internal/process/control TestMembershipSearch -seeds 240
	soak_tests "" ./internal/cloud/reassign Test -duration "$SOAK"
	soak_tests "$SOAK" ./consensus TestFarWitness
}

part_soak-labs() {
	soak_tests "$SOAK" "$e2e" TestMixedSpeedsAndThePreviousRelease -parallel 3
	soak_tests "$SOAK" "$e2e" "TestClusterUnderRandomFaults TestScriptsOfTwoNodesAreNeverBothMaster TestMovesMatchWhatAClientSaw"
	soak_tests "$SOAK" "$e2e" "TestPoolWithNopreempt TestPoolInTrouble TestSurvivorsOfAPoolAreNotAlone TestReportedHolderMatchesARP TestAdvisedCommandsHelp"
	soak_tests "$SOAK" "$e2e" TestOverlappingOperations
	soak_tests "$SOAK" "$e2e" TestDefaultFenceSearch
	soak_tests "$SOAK" "$e2e" TestOneFaultSearch -parallel 4
	soak_tests "$SOAK" "$e2e" TestVerdictMatchesWhatClientsSee -parallel 4
	soak_tests 1 "$e2e" TestMachinesAreReplaced
	soak_tests "$SOAK" "$e2e" "TestHealthyClusterFiresNoAlert TestLoadMovesNothing"
	soak_tests 1 ./internal/connsync TestRateUnder
}

# The environment with moto, an EC2 emulator.
MOTO="${MOTO:-$PWD/.cache/moto}"
# The environment with OpenTofu and its provider for AWS.
TOFU="${TOFU:-$PWD/.cache/tofu}"

compile_soak-clouds() {
	[ -x "$MOTO/bin/python" ] || micromamba create -qy -p "$MOTO" -c conda-forge --override-channels moto || return
	[ -x "$TOFU/bin/tofu" ] || micromamba create -qy -p "$TOFU" -c conda-forge --override-channels opentofu terraform-provider-aws || return
	.ci/need terraform && make package
}

part_soak-clouds() {
	soak_tests "$SOAK" "$e2e" TestCloudFaults
	KEEPMESH_MOTO="$MOTO/bin/python" soak_tests "" "$e2e" TestAWSAcrossZones
	KEEPMESH_MOTO="$MOTO/bin/python" KEEPMESH_TOFU="$TOFU" KEEPMESH_PACKAGE="$(ls "$PWD"/dist/*.deb)" soak_tests "" ./deploy/recipes TestTerraformModule
}

compile_soak-guests() { $GO build -o bin/vmexec ./lab/vm/vmexec; }

soak_guest() { # DURATION "PATTERN..." [TIMEOUT]
	soak_tests "$1" "$e2e/guest" "$2" -timeout "${3:-40m}" -exec "'$PWD/bin/vmexec'"
}

part_soak-guests() {
	command_test arm make arm
	# As in the second tier, the speed of this machine must not reach the clock of a cluster.
	KEEPMESH_VM_ACCEL=icount=1 soak_guest 1 "KeepConnections. ConnectionLosses DirectorsThatAreRealServers"
	KEEPMESH_VM_ACCEL=icount=1 soak_guest 1 "CostOfKept CostOfShort"
	KEEPMESH_VM_ACCEL=icount=2 soak_guest 1 TestBusyKernel
	KEEPMESH_VM_ACCEL=icount=2 soak_guest 1 TestBusyDirector
	KEEPMESH_VM_ACCEL=icount=1 soak_guest "$guest_soak" TestDirectorsUnderRandomEvents 0
}

part_fuzz() { command_test fuzz .ci/fuzz "${FUZZTIME:-30s}"; }

# The seed 0 makes the library choose one, which it prints after a failure.
part_properties() {
	RAPID_SEED=0 RAPID_CHECKS=10000 go_test -count=1 -timeout 0 \
		$(.ci/files '*_test.go' | xargs grep -l rapid.Check | sed 's|^|./|; s|/[^/]*$||' | sort -u)
}
