"""Serves moto's EC2 for three nodes in two zones: moto_vpc.py LISTEN ADDRESS POLICY MAC...

moto checks each request's signature, and POLICY, whose example IDs are replaced. This script adds
each node's metadata service on port 8000+N, the resources of two actions, and on port 8000 /at,
the node that has ADDRESS by route and by Elastic IP.
"""
import json, logging, os, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

os.environ.update(MOTO_EC2_LOAD_DEFAULT_AMIS="false", AWS_EC2_METADATA_DISABLED="true", NO_PROXY="*", no_proxy="*")
logging.getLogger("werkzeug").setLevel(logging.ERROR)
import boto3
from moto import settings
from moto.ec2.models import ec2_backends
from moto.ec2.responses import EC2Response
from moto.server import ThreadedMotoServer

LISTEN, ADDRESS, policy, *MACS = sys.argv[1:]
REGION, ACCOUNT = "eu-central-1", "123456789012"


def resource(self):
    for parameter, kind in ("RouteTableId", "route-table"), ("AllocationId", "elastic-ip"):
        if parameter in self.querystring:
            return f"arn:aws:ec2:{REGION}:{ACCOUNT}:{kind}/{self.querystring[parameter][0]}"
    return "*"


EC2Response._determine_resource = resource
ThreadedMotoServer(LISTEN, 5000, verbose=False).start()
ec2, iam, sts = (
    boto3.client(name, region_name=REGION, endpoint_url=f"http://{LISTEN}:5000", aws_access_key_id="x", aws_secret_access_key="x")
    for name in ("ec2", "iam", "sts")
)
vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
subnets = [ec2.create_subnet(VpcId=vpc, CidrBlock=f"10.0.{n}.0/24", AvailabilityZone=REGION + zone)["Subnet"]["SubnetId"] for n, zone in enumerate("ab")]
enis = [ec2.create_network_interface(SubnetId=subnets[n % 2])["NetworkInterface"]["NetworkInterfaceId"] for n in range(len(MACS))]
for eni in enis:
    ec2.modify_network_interface_attribute(NetworkInterfaceId=eni, SourceDestCheck={"Value": False})
tables = [ec2.create_route_table(VpcId=vpc)["RouteTable"]["RouteTableId"] for _ in subnets]
for table in tables:
    for prefix in ADDRESS + "/32", "0.0.0.0/0":
        ec2.create_route(RouteTableId=table, DestinationCidrBlock=prefix, NetworkInterfaceId=enis[-1])
allocation = ec2.allocate_address(Domain="vpc", Address=ADDRESS)["AllocationId"]
for example, real in zip(("rtb-0a1b", "rtb-0c2d", "eipalloc-0e3f"), tables + [allocation]):
    policy = policy.replace(example, real)
trust = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}]}
role = iam.create_role(RoleName="keepmesh", AssumeRolePolicyDocument=json.dumps(trust))["Role"]["Arn"]
iam.put_role_policy(RoleName="keepmesh", PolicyName="documented", PolicyDocument=policy)
keys = sts.assume_role(RoleArn=role, RoleSessionName="node")["Credentials"]
settings.INITIAL_NO_AUTH_ACTION_COUNT = 0  # from now on every request is authorized
backend = ec2_backends[ACCOUNT][REGION]


def locations():
    def node(found):
        ids = {eni.id if eni else None for eni in found}
        return f"n{enis.index(ids.pop()) + 1}" if len(ids) == 1 and None not in ids else ""

    routes = [r for table in tables for r in backend.get_route_table(table).routes.values()]
    out = {prefix: node(r.interface for r in routes if r.destination_cidr_block == prefix) for prefix in (ADDRESS + "/32", "0.0.0.0/0")}
    return {"/at": json.dumps({**out, "eip": node([backend.address_by_allocation([allocation])[0].eni])})}


def metadata(n):
    folder = f"network/interfaces/macs/{MACS[n]}/"
    login = {"Code": "Success", "AccessKeyId": keys["AccessKeyId"], "SecretAccessKey": keys["SecretAccessKey"],
             "Token": keys["SessionToken"], "Expiration": keys["Expiration"].isoformat()}
    pages = {
        "placement/region": REGION, "services/domain": "invalid", "network/interfaces/macs/": MACS[n] + "/",
        folder + "interface-id": enis[n], folder + "subnet-id": subnets[n % 2],
        "iam/security-credentials/": "keepmesh", "iam/security-credentials/keepmesh": json.dumps(login),
    }
    return lambda: {"/latest/api/token": "token", **{"/latest/meta-data/" + path: text for path, text in pages.items()}}


def serve(port, pages):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            text = pages().get(self.path, "")
            self.send_response(200 if text else 404)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        do_PUT = do_GET

        def log_message(self, *_):
            pass

    threading.Thread(target=ThreadingHTTPServer((LISTEN, port), Handler).serve_forever, daemon=True).start()


serve(8000, locations)
for n in range(len(MACS)):
    serve(8001 + n, metadata(n))
print("ready", ",".join(tables), flush=True)
threading.Event().wait()
