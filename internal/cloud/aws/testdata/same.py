# What botocore makes of the same calls: the form that its model of EC2 gives, and the signature
# that its signer puts under the request which it is told.
import datetime
import json
import sys

import botocore.auth
import botocore.loaders
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.model import ServiceModel
from botocore.serialize import create_serializer

model = ServiceModel(botocore.loaders.create_loader().load_service_model("ec2", "service-2"))
serializer = create_serializer("ec2")
answers = []
for r in json.loads(sys.argv[1]):
    form = serializer.serialize_to_request(r["Parameters"], model.operation_model(r["Call"]))["body"]

    class At(datetime.datetime):
        @classmethod
        def utcnow(cls):
            return cls.strptime(r["Date"], "%Y%m%dT%H%M%SZ")

    botocore.auth.datetime.datetime = At
    request = AWSRequest("POST", r["URL"], headers={"Content-Type": r["Type"]}, data=r["Body"])
    botocore.auth.SigV4Auth(Credentials(r["ID"], r["Secret"], r["Token"] or None), "ec2", r["Region"]).add_auth(request)
    answers.append({"Form": {k: str(v) for k, v in form.items()}, "Authorization": request.headers["Authorization"]})
json.dump(answers, sys.stdout)
