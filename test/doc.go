// Package test has no code. Its packages test the product or the repository as a whole. All other tests
// are beside their code.
//
//	e2e/        runs the built binary in network namespaces, partly beside keepalived
//	e2e/guest/  the end-to-end tests that need their own kernel, in a virtual machine
//	repotest/   checks the layout, the imports, the pure cores, the names in JSON and the scripts of CI
//
// Read docs/internals/testing.md first, which explains the tiers and how to run one test. Package lab
// builds the networks.
package test
