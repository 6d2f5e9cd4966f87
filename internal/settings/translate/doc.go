// Package translate converts the configuration model to the settings of the engines. It is the only
// package that knows both, so the engines never see keywords and the model never sees an engine's
// types.
//
// The package is pure. Anything that it cannot translate exactly, such as an unsupported route
// attribute, is returned as a note and never dropped silently.
package translate
