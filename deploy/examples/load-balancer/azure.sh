#!/bin/sh
# A Standard load balancer of Azure that sends the clients of 10.0.0.100 to the node that holds
# it: probe_listen in mesh.conf. Never run in Azure itself; the settings of the probe were tried
# against a load balancer in a test.
set -eu
group=web

az network lb create --resource-group "$group" --name web --sku Standard \
	--vnet-name net --subnet nodes --private-ip-address 10.0.0.100 \
	--frontend-ip-name vip --backend-pool-name nodes

# The nodes' interfaces. In the pool of an internal Standard load balancer they lose default
# outbound access, so give the subnet a NAT gateway first.
for nic in lb1-nic lb2-nic lb3-nic; do
	az network nic ip-config address-pool add --resource-group "$group" --nic-name "$nic" \
		--ip-config-name ipconfig1 --lb-name web --address-pool nodes
done

# Without --probe-threshold one probe decides. When no node answers nobody gets new clients
# (AllProbedDown): that is the default, and has to stay.
az network lb probe create --resource-group "$group" --lb-name web --name holder \
	--protocol Tcp --port 61000 --interval 5

# With a floating IP packets keep the address that clients have sent them to. All ports are for
# internal load balancers; a public one takes a rule for each port.
az network lb rule create --resource-group "$group" --lb-name web --name all \
	--frontend-ip-name vip --backend-pool-name nodes --probe-name holder \
	--protocol All --frontend-port 0 --backend-port 0 --floating-ip true --enable-tcp-reset true
