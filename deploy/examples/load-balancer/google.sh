#!/bin/sh
# An internal passthrough load balancer of Google Cloud that sends the clients of 10.0.0.100 to
# the node that holds it: probe_listen in mesh.conf. Never run in Google Cloud itself; the
# settings of the probe were tried against a load balancer in a test.
set -eu
region=europe-west1

gcloud compute health-checks create http holder --region "$region" --port 61000 \
	--check-interval 1s --timeout 1s --healthy-threshold 2 --unhealthy-threshold 2

# When no node answers clients are to reach none: without --drop-traffic-if-unhealthy they are
# spread over the first group. Connections to the previous holder end at once if the address moves
# to or from lb1. Between lb2 and lb3 they may stay with the previous holder.
gcloud compute backend-services create web --region "$region" --load-balancing-scheme internal \
	--protocol TCP --health-checks holder --health-checks-region "$region" \
	--drop-traffic-if-unhealthy --no-connection-drain-on-failover --failover-ratio 1.0

# An instance group for each node, named like it.
group() { # NODE ZONE
	gcloud compute instance-groups unmanaged create "$1" --zone "$2"
	gcloud compute instance-groups unmanaged add-instances "$1" --zone "$2" --instances "$1"
}
group lb1 "$region-b"
group lb2 "$region-c"
group lb3 "$region-d"

# All groups but the first are added with --failover.
gcloud compute backend-services add-backend web --region "$region" \
	--instance-group lb1 --instance-group-zone "$region-b"
gcloud compute backend-services add-backend web --region "$region" \
	--instance-group lb2 --instance-group-zone "$region-c" --failover
gcloud compute backend-services add-backend web --region "$region" \
	--instance-group lb3 --instance-group-zone "$region-d" --failover

gcloud compute forwarding-rules create web --region "$region" --load-balancing-scheme internal \
	--network net --subnet nodes --address 10.0.0.100 --ip-protocol TCP --ports ALL --backend-service web

# The probes come from these networks.
gcloud compute firewall-rules create probes --network net --direction INGRESS --action ALLOW \
	--source-ranges 35.191.0.0/16,130.211.0.0/22 --rules tcp:61000

# The clients, and the nodes among themselves.
gcloud compute firewall-rules create clients --network net --direction INGRESS --action ALLOW \
	--source-ranges 10.0.0.0/8 --rules tcp:80,tcp:443
gcloud compute firewall-rules create keepmesh --network net --direction INGRESS --action ALLOW \
	--source-ranges 10.0.0.0/24 --rules tcp:7946,udp:7946,udp:7947
