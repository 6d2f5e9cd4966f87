// Package monitor has no code. Its packages pass the state of a node or cluster to monitoring systems
// and to people. Alarms are raised elsewhere, in internal/diagnose and internal/service/alarms.
//
// There are three independent parts: metrics, alarm messages, and keepalived's interfaces. Read in
// this order:
//
//	metrics/     the status in the Prometheus format
//	incident/    decides which messages an alarm causes (pure)
//	alerting/    delivers those to the journal, to notify_alarm and by mail
//	inspection/  the service behind keepalived's dump files, SNMP and D-Bus
//	snmp/        keepalived's MIBs and traps
//	agentx/      the protocol between snmp and snmpd
//	dbus/        keepalived's D-Bus service
//
// metrics and incident each have a DESIGN.md.
package monitor
