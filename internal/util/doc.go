// Package util has no code. Its packages are small helpers that know no feature, so every layer may use
// them, including the public packages. Read each when you need it:
//
//	files      atomicfile, fsguard, lockowner, safepath, setaside
//	time       backoff, clock, expiry, timerfd, wakeup
//	logs       logalarm, logsink, throttle
//	text       phrase, scriptoutput, termtext
//	network    nlattr, sockets, sockfilter, stricttls
//	process    account, memory, privileges, realtime, sdnotify
//	keywords   cloudoptions, urlscheme
//	slices     xslices
//
// privileges and termtext each have a DESIGN.md.
package util
