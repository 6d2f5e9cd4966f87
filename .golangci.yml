version: "2"
linters:
  default: none
  enable:
    - bidichk
    - copyloopvar
    - errcheck
    - errorlint
    - exhaustive
    - gocyclo
    - govet
    - ineffassign
    - nilerr
    - nosprintfhostport
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    exhaustive:
      default-signifies-exhaustive: true
    gocyclo:
      min-complexity: 30
    revive:
      rules:
        # Every package and every exported name has a doc comment.
        - name: package-comments
        - name: exported
          arguments: [disableStutteringCheck]
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1001, -QF1008]
  exclusions:
    rules:
      # Errors during cleanup cannot be handled. Buffered writers keep their first error for
      # Flush, and a deadline on a dead connection fails again with the next read.
      - text: 'Error return value of .*\.?(Close|close|Cancel|Shutdown|Remove|RemoveAll|Set(Read|Write)?Deadline|Setenv|Unsetenv|WriteString|WriteByte|Serve|end). is not checked'
        linters: [errcheck]
      # A capability that cannot be queried is assumed to be present, and the kernel decides.
      - path: internal/(process/guardian/launch|script)/
        linters: [nilerr]
      - path: _test\.go
        linters: [errcheck]
