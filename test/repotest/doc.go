// Package repotest has the tests of the repository as a whole: which packages may import each other, the
// names in JSON, the use of TLS, and the scripts of CI. They run in the root directory.
package repotest
