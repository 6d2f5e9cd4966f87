"""Serves an empty AWS account from moto: moto_account.py LISTEN

Port 5000 has the APIs. moto checks the signature and the role's policy of each request, unless its key
is "operator". This script adds the resources of two actions, and port 8000. That is the metadata
service of the calling instance, and /account describes the machines and the routes.
"""
import base64, json, logging, os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

os.environ.update(AWS_EC2_METADATA_DISABLED="true", NO_PROXY="*", no_proxy="*")
logging.getLogger("werkzeug").setLevel(logging.ERROR)
import boto3
from moto import settings
from moto.core.responses import BaseResponse
from moto.server import ThreadedMotoServer

LISTEN = sys.argv[1]
REGION, ACCOUNT = "eu-central-1", "123456789012"
authorize = BaseResponse._authenticate_and_authorize_normal_action


def authorize_nodes(self, resource="*"):
    if "Credential=operator/" in self.headers.get("Authorization", ""):
        return
    if self._get_action() == "ReplaceRoute":
        resource = f"arn:aws:ec2:{REGION}:{ACCOUNT}:route-table/{self.querystring['RouteTableId'][0]}"
    if self._get_action() == "GetParameter":
        resource = f"arn:aws:ssm:{REGION}:{ACCOUNT}:parameter/{self._get_param('Name').lstrip('/')}"
    authorize(self, resource)


BaseResponse._authenticate_and_authorize_normal_action = authorize_nodes
settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
ThreadedMotoServer(LISTEN, 5000, verbose=False).start()
ec2, iam, sts = (
    boto3.client(name, region_name=REGION, endpoint_url=f"http://{LISTEN}:5000", aws_access_key_id="operator", aws_secret_access_key="unused")
    for name in ("ec2", "iam", "sts")
)


def instances():
    found = ec2.describe_instances(Filters=[{"Name": "instance-state-name", "Values": ["running"]}])
    return [i for r in found["Reservations"] for i in r["Instances"]]


def machine(instance):
    card = instance["NetworkInterfaces"][0]
    user_data = ec2.describe_instance_attribute(InstanceId=instance["InstanceId"], Attribute="userData")["UserData"]["Value"]
    groups = ec2.describe_security_groups(GroupIds=[g["GroupId"] for g in card["Groups"]])["SecurityGroups"]
    return {
        "ID": instance["InstanceId"], "Name": next(t["Value"] for t in instance["Tags"] if t["Key"] == "Name"),
        "Image": instance["ImageId"], "Address": card["PrivateIpAddress"], "UserData": base64.b64decode(user_data).decode(),
        "HTTPTokens": instance["MetadataOptions"]["HttpTokens"], "Ingress": [rule for g in groups for rule in g["IpPermissions"]],
    }


def account():
    addresses = {c["NetworkInterfaceId"]: c["PrivateIpAddress"] for c in ec2.describe_network_interfaces()["NetworkInterfaces"]}
    routes = [r for table in ec2.describe_route_tables()["RouteTables"] for r in table["Routes"] if r.get("NetworkInterfaceId")]
    return json.dumps({"Machines": [machine(i) for i in instances()], "Targets": [addresses[r["NetworkInterfaceId"]] for r in routes]})


def metadata(caller, path):
    instance = next(i for i in instances() if i["NetworkInterfaces"][0]["PrivateIpAddress"] == caller)
    profile = instance["IamInstanceProfile"]["Arn"].split("/")[-1]
    role = iam.get_instance_profile(InstanceProfileName=profile)["InstanceProfile"]["Roles"][0]
    if path == "iam/security-credentials/" + role["RoleName"]:
        keys = sts.assume_role(RoleArn=role["Arn"], RoleSessionName=instance["InstanceId"])["Credentials"]
        return json.dumps({"Code": "Success", "AccessKeyId": keys["AccessKeyId"], "SecretAccessKey": keys["SecretAccessKey"],
                           "Token": keys["SessionToken"], "Expiration": keys["Expiration"].strftime("%Y-%m-%dT%H:%M:%SZ")})
    with open("/proc/net/arp") as neighbours:  # the lab chooses the MAC addresses
        mac = next(line.split()[3] for line in neighbours if line.split()[0] == caller)
    card, folder = instance["NetworkInterfaces"][0], f"network/interfaces/macs/{mac}/"
    return {
        "placement/region": REGION, "services/domain": "invalid", "network/interfaces/macs/": mac + "/",
        folder + "interface-id": card["NetworkInterfaceId"], folder + "subnet-id": card["SubnetId"], "iam/security-credentials/": role["RoleName"],
    }.get(path, "")


class Handler(BaseHTTPRequestHandler):
    def reply(self, status, text=""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self):
        self.reply(200, "token")

    def do_GET(self):
        if self.path == "/account":
            return self.reply(200, account())
        if self.headers["X-Aws-Ec2-Metadata-Token"] != "token":
            return self.reply(401)
        text = metadata(self.client_address[0], self.path.removeprefix("/latest/meta-data/"))
        self.reply(200 if text else 404, text)

    def log_message(self, *_):
        pass


server = ThreadingHTTPServer((LISTEN, 8000), Handler)
print("ready", *(image["ImageId"] for image in ec2.describe_images(Owners=["amazon"])["Images"][:2]), flush=True)
server.serve_forever()
