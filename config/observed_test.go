package config

// effects names, for each keyword that works, the Go test that observes its effect outside
// of this package. Each line is TEST: SECTION/KEYWORD ..., with i for vrrp_instance, g for
// vrrp_sync_group, d for global_defs, s for vrrp_script, v for virtual_server, r for its
// real_server, and an empty section for the top level.
const effects = `
TestVersion3BesideKeepalived: /vrrp_instance i/interface i/virtual_router_id i/priority i/advert_int i/version i/virtual_ipaddress
TestSyncGroupOverTwoNetworksMovesWithItsRoutes: /vrrp_sync_group g/group i/virtual_routes
TestTwoMastersCrossed: i/state
TestAddressOnAnotherInterfaceThanVRRP: /static_ipaddress /static_routes i/dont_track_primary i/track_interface i/preempt_delay
TestMasterAndBackupWithSourceAddress: i/mcast_src_ip
TestUnicastWithoutPreemption: i/unicast_peer i/unicast_src_ip i/nopreempt
TestBothProgramsLogAWrongPassword: i/authentication i/authentication/auth_type i/authentication/auth_pass
TestSIGTERMLeavesNothingBehind: i/virtual_ipaddress_excluded i/virtual_rules /global_defs d/vrrp_notify_fifo d/vrrp_notify_fifo_script
TestCheckScriptsMoveTheAddressByPriority: /vrrp_script s/script s/interval s/weight i/track_script
TestControlProcessKilledOrFrozenMovesNothing: s/rise s/fall
TestNotificationsEqualKeepalived: i/notify_master i/notify_backup i/notify_fault i/notify_stop i/notify g/notify_master g/notify_backup g/notify_fault g/notify_stop g/notify
TestScriptsAndFIFOLinesMatchKeepalived: d/notify_fifo i/notify_deleted
TestSNMPEqualsKeepalived: d/enable_snmp_vrrp d/enable_snmp_rfc d/enable_traps d/snmp_socket
TestSNMPErrorTrapsEqualKeepalived: d/enable_snmp_rfcv2 d/enable_snmp_rfcv3
TestSNMPWritesPriorityAndPreemption: d/enable_snmp_keepalived
TestServersBySNMPEqualKeepalived: d/enable_snmp_checker v/snmp_name r/snmp_name
TestDBusEqualsKeepalived: d/enable_dbus
TestDBusNamesAndRights: d/dbus_service_name d/dbus_no_interface_name
TestAlertMailsMatchKeepalived: d/router_id d/notification_email d/notification_email_from d/smtp_server d/smtp_helo_name d/smtp_alert d/no_email_faults i/smtp_alert
TestAlertMailsWaitForTheRelay: d/smtp_alert_vrrp
TestSilentRelayTimesOutAndIsRetried: d/smtp_connect_timeout
TestIPv6MulticastGroup: d/vrrp_mcast_group6
TestJSONVersion2HasProcesses: d/json_version
TestDumpsUseTheConfiguredPaths: d/state_dump_file d/stats_dump_file d/json_dump_file
TestExportedChecksWorkInKeepalived: /script_escapes
TestChildWaitTimeReachesTheGuardian: /child_wait_time
TestLateTimersRaiseTheProcessPriority: d/max_auto_priority d/min_auto_priority_delay
TestConfigurationsAreSavedAcrossReloads: d/config_save_dir
TestPIDFilesUseTheConfiguredPaths: /use_pid_dir
TestSeedMakesRandomValuesRepeatable: d/random_seed
TestIproute2Directories: d/iproute_usr_dir d/iproute_etc_dir
TestNetlinkBuffersHaveTheConfiguredSize: d/vrrp_netlink_cmd_rcv_bufs d/vrrp_netlink_cmd_rcv_bufs_force d/vrrp_netlink_monitor_rcv_bufs d/vrrp_netlink_monitor_rcv_bufs_force
TestNetlinkBuffersHaveTheConfiguredSize: d/lvs_netlink_cmd_rcv_bufs d/lvs_netlink_cmd_rcv_bufs_force d/lvs_netlink_monitor_rcv_bufs d/lvs_netlink_monitor_rcv_bufs_force
TestConnectorBufferHasTheConfiguredSize: d/process_monitor_rcv_bufs d/process_monitor_rcv_bufs_force
TestReloadCheckConfigRejectsProblems: d/reload_check_config
TestReloadFileExistsWhileFilesAreRead: d/reload_file
TestScheduledReload: d/reload_time_file
TestReloadTimeFileSchedulesAReload: d/reload_repeat
TestProcessNames: d/process_names d/process_name d/vrrp_process_name d/checker_process_name d/lvs_process_name
TestProcessesAreScheduledAsConfigured: d/vrrp_cpu_affinity d/checker_rt_priority d/checker_rlimit_rttime d/bfd_priority d/bfd_rt_priority
TestBFDIsScheduledWithItsProcess: d/bfd_no_swap d/bfd_cpu_affinity d/bfd_rlimit_rttime
TestBothSpellingsOfTheLimits: d/vrrp_rlimit_rtime d/checker_rlimit_rtime d/bfd_rlimit_rtime
TestTableInAnotherNamespace: /net_namespace_ipvs
TestReceiveBufferPolicy: d/vrrp_rx_bufs_policy d/vrrp_rx_bufs_multiplier
TestScriptGroupsAndSymlinks: d/set_supplementary_groups d/use_symlink_paths
TestCAFileCompletesTheClientCertificateChain: SSL/ca
TestPrioritiesAndStatesOnTheFIFO: d/vrrp_notify_priority_changes d/fifo_write_vrrp_states_on_reload i/notify_priority_changes /track_file track_file/file i/track_file
TestWriteObeysTheUmaskKeyword: d/umask
TestDataUseInstanceNamesTheDataFile: d/data_use_instance /instance
TestMeshFormsOneClusterAndKeepsItsValues: d/vrrp_version
TestTimersAndAnnouncementsFollowTheirKeywords: i/garp_master_delay i/garp_master_repeat i/garp_master_refresh i/garp_master_refresh_repeat i/garp_lower_prio_delay i/garp_lower_prio_repeat
TestTimersAndAnnouncementsFollowTheirKeywords: d/vrrp_garp_master_delay d/vrrp_garp_master_repeat d/vrrp_garp_master_refresh d/vrrp_garp_master_refresh_repeat d/vrrp_garp_lower_prio_delay d/vrrp_garp_lower_prio_repeat d/vrrp_min_garp
TestTimersAndAnnouncementsFollowTheirKeywords: i/down_timer_adverts d/vrrp_down_timer_adverts i/higher_prio_send_advert d/vrrp_higher_prio_send_advert i/lower_prio_no_advert d/vrrp_lower_prio_no_advert
TestTimersAndAnnouncementsFollowTheirKeywords: d/vrrp_strict i/strict_mode d/vrrp_startup_delay i/preempt
TestWeightsOfTrackersFollowTheirKeywords: g/sync_group_tracking_weight g/track_interface g/track_script
TestStateScriptRunsBeforeNotify: i/notify_master_rx_lower_pri
TestTheKernelLooksAsUnderKeepalived: address/ADDRESS[/LEN] address/dev address/scope address/broadcast address/brd address/label address/peer address/home address/-nodad address/noprefixroute address/preferred_lft
TestTheKernelLooksAsUnderKeepalived: route/to route/via route/dev route/src route/table route/scope route/tos route/metric route/nexthop nexthop/via
TestTheKernelLooksAsUnderKeepalived: rule/from rule/to rule/table rule/not rule/priority rule/tos rule/iif
TestUnicastWithoutPreemption: unicast_peer/ADDR
TestUnicastTTLAndWindow: i/unicast_ttl unicast_peer/min_ttl unicast_peer/max_ttl
TestTimerExpiredBackupYieldsWithoutAnAdvert: i/timer_expired_backup
TestHMACKeysRotateWithoutATransition: i/auth_hmac i/auth_hmac/key i/auth_hmac/active_key
TestVirtualInterfacesLookAsUnderKeepalived: i/use_vmac
TestCheck: i/check_unicast_src i/skip_check_adv_addr
TestAddressOnAnotherInterfaceThanVRRP: track_line/IFNAME
TestCheckScriptsMoveTheAddressByPriority: track_line/SCRIPT
TestPrioritiesAndStatesOnTheFIFO: track_line/FILE
TestRealProcessStartAndExitAreTracked: track_line/PROCESS
TestAnotherUserRunsTheScript: d/script_user s/user
TestSecurityErrorNamesThePathAndTheFix: d/enable_script_security
TestFIFOScriptReadsTheLastLineAndEnds: d/notify_fifo_script
TestTimeoutAndMissingProgramAreFailures: s/timeout
TestScriptFollowsKeepalivedsCounter: s/init_fail
TestQuorumDependsOnTheProcessCount: vrrp_track_process/quorum vrrp_track_process/quorum_max
TestDelaysApplyToChangesButNotToTheInitialState: vrrp_track_process/delay vrrp_track_process/terminate_delay vrrp_track_process/fork_delay
TestCommandLinesAreComparedByParamMatch: vrrp_track_process/param_match vrrp_track_process/full_command
TestRealProcessStartAndExitAreTracked: /vrrp_track_process vrrp_track_process/process i/track_process g/track_process
TestTwoMastersCrossed: d/vrrp_mcast_group4
TestPerInstanceMulticastProbeAndFileSettings: i/mcast_dst_ip i/lan_probe i/track_src_ip track_file/weight
TestRealTimePriorityOfEveryThread: d/vrrp_rt_priority d/vrrp_rlimit_rttime d/vrrp_no_swap
TestHMACKeysRotateWithoutATransition: i/auth_hmac vrrp_instance/auth_hmac/key vrrp_instance/auth_hmac/active_key
TestHMACIsTranslated: vrrp_instance/auth_hmac/time_window vrrp_instance/auth_hmac/anti_replay vrrp_instance/auth_hmac/mode
TestOldUnicastChecksumOfKeepalivedIsAdopted: i/old_unicast_checksum
TestUnicastTTLAndWindow: i/unicast_ttl
TestUnicastWithoutAPeerSaysWhy: i/unicast_fault_no_peer
TestTimerExpiredBackupYieldsWithoutAnAdvert: i/timer_expired_backup i/thread_timer_expired
TestOwnerThatIgnoresAdvertsStaysMaster: i/owner_ignore_adverts d/vrrp_owner_ignore_adverts
TestStartupDelayIsTheLongerOfBoth: d/vrrp_delay_after_boot
TestVirtualInterfacesLookAsUnderKeepalived: i/use_vmac i/no_accept
TestKernelStateOfAllKeywordsMatchesKeepalived: /static_rules address/mngtmpaddr address/autojoin route/gw route/oif route/onlink route/encap route/expires route/from route/dsfield route/priority route/preference route/protocol route/append route/prepend route/realms
TestKernelStateOfAllKeywordsMatchesKeepalived: route/mtu route/hoplimit route/advmss route/rtt route/rttvar route/reordering route/window route/cwnd route/ssthresh route/rto_min route/initcwnd route/initrwnd route/features route/quickack route/congctl route/fastopen_no_cookie
TestKernelStateOfAllKeywordsMatchesKeepalived: nexthop/dev nexthop/weight nexthop/onlink nexthop/realms encap/ip encap/ip6 rule/lookup rule/preference rule/order rule/dsfield rule/realms rule/suppress_prefixlength rule/sup_pl rule/suppress_ifgroup rule/sup_group
TestKernelStateOfAllKeywordsMatchesKeepalived: rule/dev rule/oif rule/tunnel-id rule/protocol rule/nop rule/blackhole rule/unreachable rule/prohibit
TestRoutesThatKeepalivedCannotExpress: nexthop/encap
TestRouteThatTheKernelLacksIsAFault: encap/mpls
TestVirtualInterfacesMatchKeepalived: i/use_vmac_addr d/nftables d/nftables_priority d/nftables_counters d/vmac_prefix d/vmac_addr_prefix address/use_vmac
TestNetworkNamespaceOfTheConfiguration: /net_namespace
TestTrackerWeightsMatchKeepalived: /vrrp_track_file vrrp_track_file/file vrrp_track_file/weight vrrp_track_process/weight
TestTrackedFilesAreCreatedAndOverwrittenAtStartup: track_file/init_file vrrp_track_file/init_file
TestSysctlsFollowTheirKeywords: i/promote_secondaries d/disable_local_igmp
TestAnnouncementsOnOtherInterfacesAreRepeated: i/garp_extra_if i/vmac_garp_intvl d/vrrp_garp_extra_if d/vrrp_vmac_garp_intvl
TestGapsBetweenNeighbourAdvertisements: d/vrrp_gna_interval garp_group/gna_interval
TestStaticObjectsAndTheirTrackGroup: /track_group track_group/group address/track_group route/track_group rule/track_group address/no_track
TestExternalDeletionsAreRepairedUntilTheFourth: route/no_track rule/no_track
TestLostAddressYieldEqualsKeepalived: i/lost_address
TestLostAddressIsInheritedFromTheDaemon: d/lost_address
TestWaitingClientsAreReset: i/end_connections
TestEndConnectionsIsInherited: d/end_connections
TestAlarmsReachTheChatAndMail: d/notify_alarm
TestKeepConnections: d/keep_connections
TestPoolSpreadsItself: i/spread
TestPoolInAMesh: g/spread
TestPoolOfCloudAddresses: d/spread_weight
TestAddressesOfAStoppedDaemonAreSilent: d/gate_on_stall
TestGateCoversMacvlansAndHonoursGateInterfaces: d/gate_interfaces
TestInterfaceDelays: /interface_up_down_delays
TestLinkbeatQueriesTheDriver: /linkbeat_interfaces
TestPollingOfTheInstancesOwnInterface: /linkbeat_use_polling i/linkbeat_use_polling
TestInterfaceRenamedAndRecreated: d/dynamic_interfaces
TestTheKernelLooksAsUnderKeepalived: route/pref rule/fwmark rule/ipproto rule/sport rule/dport rule/uidrange rule/goto
TestVirtualInterfacesAreNamedAndUsedAsByKeepalived: i/vmac_xmit_base
TestCheck: i/v3_checksum_as_v2 d/v3_checksum_as_v2 d/vrrp_check_unicast_src d/vrrp_skip_check_adv_addr
TestBFDWithKeepalived: /bfd_instance bfd_instance/neighbor_ip bfd_instance/source_ip bfd_instance/min_rx bfd_instance/min_tx bfd_instance/multiplier i/track_bfd
TestAgreementOnChecksNeedsKNodes: d/health_agreement i/track_checks
TestMarksFollowTheirKeywords: d/nftables_ipvs d/nftables_ipvs_priority d/nftables_ipvs_start_fwmark
TestShardedChecksAreRunByAFewAndSurviveANode: d/check_sharding virtual_server/health_agreement virtual_server/check_sharding
TestBFDMovesPriority: bfd_instance/passive
TestBFDOverIPv6AndMultihop: bfd_instance/multihop bfd_instance/max_hops
TestUDPCarriesAdvertsWhereProtocol112IsDropped: i/advert_transport
TestUnknownVRIDsAreLoggedIfConfigured: d/log_unknown_vrids
TestStartupAndShutdownScripts: d/startup_script d/shutdown_script
TestIncludeCheckRequiresAMatch: d/include_check
TestTableFollowsFailuresQuorumLossRecoveryAndReload: /virtual_server v/lb_algo v/lb_kind v/protocol v/delay_loop v/sorry_server v/real_server r/weight
TestHTTPFlows: v/lvs_method lvs_method/NAT lvs_method/DR lvs_method/TUN
TestInhibitedServersStayWithWeightZero: v/sorry_server_inhibit r/inhibit_on_failure
TestQuorumWithHysteresis: v/quorum v/hysteresis
TestEveryOptionReachesTheKernel: /virtual_server_group virtual_server_group/IP[/MASK] virtual_server_group/IP-N virtual_server_group/fwmark d/lvs_timeouts v/ops v/flag-1 v/flag-3 v/sh-port v/sh-fallback v/mh-port v/mh-fallback v/persistence_timeout v/persistence_granularity v/persistence_engine r/uthreshold r/lthreshold r/lvs_method
TestConnectionSurvivesFailover: d/lvs_sync_daemon
TestSyncDaemonSettingsMatchKeepalived: i/lvs_sync_daemon_interface
TestVirtualServersAreTranslated: v/inhibit_on_failure v/retry v/alpha v/persistence_engine d/lvs_flush d/lvs_flush_on_stop d/lvs_flush_onstop d/rs_init_notifies d/checker_log_all_failures
TestServicesOfMarksAndGroups: v/flag-2 v/sorry_server_lvs_method v/ip_family virtual_server_group/IP-IP
TestServerChecksTriggerAllNotifications: d/lvs_notify_fifo d/lvs_notify_fifo_script v/lvs_sched v/quorum_up v/quorum_down v/smtp_alert r/notify_up r/notify_down
TestServerStateChangesAreAppliedAndNotified: r/smtp_alert
TestOmegaRunsScriptsAtShutdown: v/omega
TestChecksAreSuspendedWithoutTheAddress: v/ha_suspend
TestCheckerSettingsAreInherited: v/connect_timeout v/delay_before_retry v/warmup v/virtualhost v/weight r/retry r/delay_before_retry r/warmup r/connect_timeout r/delay_loop r/alpha r/virtualhost
TestAlertsOfCheckersFollowTheirKeywords: d/smtp_alert_checker d/no_checker_emails
TestBFDAndFileChecksControlServers: r/FILE_CHECK r/FILE_CHECK/track_file r/FILE_CHECK/weight r/BFD_CHECK r/BFD_CHECK/name
TestAScriptSetsTheWeight: r/MISC_CHECK/misc_dynamic
TestEveryCheckerProbesItsServer: r/TCP_CHECK r/TCP_CHECK/connect_ip r/TCP_CHECK/connect_port r/TCP_CHECK/connect_timeout r/TCP_CHECK/retry r/TCP_CHECK/warmup r/TCP_CHECK/delay_loop r/HTTP_GET r/HTTP_GET/connect_ip r/HTTP_GET/connect_port r/HTTP_GET/connect_timeout r/HTTP_GET/retry r/HTTP_GET/warmup r/HTTP_GET/delay_loop r/SSL_GET r/SSL_GET/connect_ip r/SSL_GET/connect_port r/SSL_GET/connect_timeout r/SSL_GET/retry r/SSL_GET/warmup r/SSL_GET/delay_loop r/SMTP_CHECK r/SMTP_CHECK/connect_ip r/SMTP_CHECK/connect_port r/SMTP_CHECK/connect_timeout r/SMTP_CHECK/retry r/SMTP_CHECK/warmup r/SMTP_CHECK/delay_loop r/DNS_CHECK r/DNS_CHECK/connect_ip r/DNS_CHECK/connect_port r/DNS_CHECK/connect_timeout r/DNS_CHECK/retry r/DNS_CHECK/warmup r/DNS_CHECK/delay_loop r/UDP_CHECK r/UDP_CHECK/connect_ip r/UDP_CHECK/connect_port r/UDP_CHECK/connect_timeout r/UDP_CHECK/retry r/UDP_CHECK/warmup r/UDP_CHECK/delay_loop r/PING_CHECK r/PING_CHECK/connect_ip r/PING_CHECK/connect_port r/PING_CHECK/connect_timeout r/PING_CHECK/retry r/PING_CHECK/warmup r/PING_CHECK/delay_loop r/MISC_CHECK r/MISC_CHECK/retry r/MISC_CHECK/warmup r/MISC_CHECK/delay_loop
TestEveryCheckerProbesItsServer: r/MISC_CHECK/misc_path r/MISC_CHECK/misc_timeout r/MISC_CHECK/user r/SMTP_CHECK/helo_name r/UDP_CHECK/payload r/UDP_CHECK/require_reply r/UDP_CHECK/min_reply_length r/UDP_CHECK/max_reply_length r/DNS_CHECK/type r/DNS_CHECK/name r/HTTP_GET/url r/HTTP_GET/virtualhost r/HTTP_GET/http_protocol r/HTTP_GET/url/path r/HTTP_GET/url/digest r/HTTP_GET/url/status_code r/HTTP_GET/url/virtualhost r/HTTP_GET/url/regex r/HTTP_GET/url/regex_no_match r/SSL_GET/url r/SSL_GET/virtualhost r/SSL_GET/http_protocol r/SSL_GET/enable_sni r/SSL_GET/url/path r/SSL_GET/url/digest r/SSL_GET/url/status_code r/SSL_GET/url/virtualhost r/SSL_GET/url/regex r/SSL_GET/url/regex_no_match
TestViaIsUsed: r/TCP_CHECK/bindto r/TCP_CHECK/bind_port r/TCP_CHECK/bind_if
TestViaIsUsed: r/HTTP_GET/bindto r/HTTP_GET/bind_port r/HTTP_GET/bind_if
TestViaIsUsed: r/SSL_GET/bindto r/SSL_GET/bind_port r/SSL_GET/bind_if
TestViaIsUsed: r/SMTP_CHECK/bindto r/SMTP_CHECK/bind_port r/SMTP_CHECK/bind_if
TestViaIsUsed: r/DNS_CHECK/bindto r/DNS_CHECK/bind_port r/DNS_CHECK/bind_if
TestViaIsUsed: r/UDP_CHECK/bindto r/UDP_CHECK/bind_port r/UDP_CHECK/bind_if
TestViaIsUsed: r/PING_CHECK/bindto r/PING_CHECK/bind_port r/PING_CHECK/bind_if
TestMarkIsSet: r/TCP_CHECK/fwmark r/HTTP_GET/fwmark r/SSL_GET/fwmark r/SMTP_CHECK/fwmark r/DNS_CHECK/fwmark r/UDP_CHECK/fwmark r/PING_CHECK/fwmark
TestRetriesAreSpacedByDelayBeforeRetry: r/TCP_CHECK/delay_before_retry r/HTTP_GET/delay_before_retry r/SSL_GET/delay_before_retry r/SMTP_CHECK/delay_before_retry r/DNS_CHECK/delay_before_retry r/UDP_CHECK/delay_before_retry r/PING_CHECK/delay_before_retry r/MISC_CHECK/delay_before_retry
TestAlphaIsDownUntilTheFirstSuccess: r/TCP_CHECK/alpha r/HTTP_GET/alpha r/SSL_GET/alpha r/SMTP_CHECK/alpha r/DNS_CHECK/alpha r/UDP_CHECK/alpha r/PING_CHECK/alpha r/MISC_CHECK/alpha
TestFailedAttemptsAreLoggedIfConfigured: r/TCP_CHECK/log_all_failures r/HTTP_GET/log_all_failures r/SSL_GET/log_all_failures r/SMTP_CHECK/log_all_failures r/DNS_CHECK/log_all_failures r/UDP_CHECK/log_all_failures r/PING_CHECK/log_all_failures r/MISC_CHECK/log_all_failures
TestServerNameIsSentWhenConfigured: r/SSL_GET/sni_name
TestCheckerSettingsAreInherited: r/HTTP_GET/nb_get_retry r/SSL_GET/nb_get_retry r/BFD_CHECK/alpha
TestTLSCompliantClosesWithAnAlert: r/SSL_GET/tls_compliant r/SSL_GET/url/tls_compliant
TestCheckerProcessIsScheduledAsConfigured: d/checker_priority d/checker_cpu_affinity d/checker_no_swap
TestEveryCheckerProbesItsServer: /SSL SSL/password SSL/certificate SSL/key
TestFastRecoveryChecksTheNextURLAtOnce: r/HTTP_GET/fast_recovery r/SSL_GET/fast_recovery
TestExpressionsMatchAsInPCRE2: r/HTTP_GET/url/regex_options r/SSL_GET/url/regex_options
TestOffsetsBoundTheStartOfAMatch: r/HTTP_GET/url/regex_min_offset r/HTTP_GET/url/regex_max_offset r/SSL_GET/url/regex_min_offset r/SSL_GET/url/regex_max_offset
TestServicesOfMarksAndGroups: r/SMTP_CHECK/host r/SMTP_CHECK/host/connect_ip r/SMTP_CHECK/host/connect_port
TestCheckerSettingsAreInherited: r/SMTP_CHECK/host/connect_timeout r/SMTP_CHECK/host/bindto r/SMTP_CHECK/host/bind_port r/SMTP_CHECK/host/bind_if r/SMTP_CHECK/host/fwmark r/SMTP_CHECK/host/retry r/SMTP_CHECK/host/delay_before_retry r/SMTP_CHECK/host/warmup r/SMTP_CHECK/host/delay_loop r/SMTP_CHECK/host/alpha r/SMTP_CHECK/host/log_all_failures
TestGapsBetweenAnnouncements: d/vrrp_garp_interval /garp_group garp_group/garp_interval garp_group/interface garp_group/interfaces
TestStartupAndShutdownScriptsTimeOut: d/startup_script_timeout d/shutdown_script_timeout
TestAddressWithoutADeviceUsesDefaultInterface: d/default_interface
TestPrefixesOfVirtualInterfaces: d/vmac_prefix d/vmac_addr_prefix address/use_vmac
TestAddressesOnVirtualInterfaces: i/use_vmac_addr
TestNicenessOfTheVRRPProcess: d/vrrp_priority
TestAlertMailsOfAGroup: g/smtp_alert
TestWeightOfABFDInstance: bfd_instance/weight
TestAcceptUnderStrict: i/accept d/nftables
TestVRRPOnVLANsVRFsAndVirtualInterfaces: i/use_ipvlan
TestWeightsOfTrackersFollowTheirKeywords: g/track_bfd g/global_tracking
TestPrioritiesAndStatesOnTheFIFO: g/track_file g/notify_priority_changes
TestIPv6WithoutAnAddressToAdvertise: i/native_ipv6 i/no_virtual_ipaddress
TestReceiveBufferOfTheInstances: i/kernel_rx_buf_size
TestBFDSessionsFollowTheirSettings: bfd_instance/neighbour_ip bfd_instance/idle_tx bfd_instance/ttl bfd_instance/hoplimit bfd_instance/vrrp bfd_instance/checker
TestBFDMovesPriority: track_line/BFD
TestRouteWithoutAnAddressUsesTheGivenFamily: route/inet route/inet6
TestKernelStateOfAllKeywordsMatchesKeepalived: route/or route/add rule/inet rule/inet6 rule/l3mdev
TestVRRPOnVLANsVRFsAndVirtualInterfaces: i/vrf
TestRoutesThatNeedModules: route/vrf encap/ila
TestAProgramMovesTheAddress: i/cloud_address
TestConfiguredTimingApplies: i/cloud_poll_interval i/cloud_read_timeout i/cloud_move_timeout
TestAddressFollowsThePrimary: s/primary_only
TestAddressFollowsABuiltInCheck: s/url s/status_code s/host_header
TestEndpointTLS: s/tls_ca s/tls_verify
TestURLCheckSendsAClientCertificate: s/certificate s/key
TestQuorumOfOneInstance: i/fencing_policy
TestQuorumOfASyncGroup: g/fencing_policy
TestFailoverSpeedIsInheritedFromTheMesh: i/failover_speed
`

// meshEffects is the same for mesh.conf.
const meshEffects = `
TestMeshFormsOneClusterAndKeepsItsValues: /mesh mesh/cluster_name mesh/node_name mesh/bind mesh/join mesh/bootstrap_expect mesh/encrypt_key_file mesh/data_dir
TestMeshObserverAndWitness: mesh/role
TestMeshPeerLinkPortInUse: mesh/port
TestPeerLinkReplyIsTrustedWithoutALANProbe: mesh/lan_probe
TestBalancerFollowsTheHolder: mesh/probe_listen
TestNodeRefusesPushedCommands: mesh/pushed_commands
TestMetricsAreServedOnHTTPListen: mesh/http_listen
TestHostHeaderIsChecked: mesh/http_hosts
TestMonitoringAsDocumented: mesh/metrics_listen
TestPageCanBeTurnedOff: mesh/http_page
TestClientCertificatesGrantAPIAccess: mesh/http_tls mesh/http_tls/cert mesh/http_tls/key mesh/http_tls/client_ca
TestQuickHolderIsReplacedWhenItsLeaseEnds: mesh/failover_speed
TestQuorumHasOneHolderAtMost: mesh/fencing mesh/fencing/policy
TestQuorumHolderKeepsItsAddressWithOnMeshLossHold: mesh/fencing/on_mesh_loss
TestOperatorCertificatesProveTheUUIDByGreeting: mesh/tls mesh/tls/ca mesh/tls/cert mesh/tls/key
`
