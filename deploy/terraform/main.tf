# A fenced keepmesh cluster in three zones of AWS, with a route to its floating address.
# See docs/recipes/terraform.md.

terraform {
  required_version = ">= 1.5"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.10"
    }
  }
}

data "aws_vpc" "this" {
  id = var.vpc_id

  lifecycle {
    postcondition {
      condition = alltrue([
        for range in self.cidr_block_associations[*].cidr_block :
        cidrhost("${var.floating_address}/${split("/", range)[1]}", 0) != cidrhost(range, 0)
      ])
      error_message = "AWS cannot route a single address inside the VPC's ranges. Choose a floating_address outside them."
    }
  }
}

data "aws_subnet" "node" {
  count  = 3
  id     = var.subnet_ids[count.index]
  vpc_id = var.vpc_id
}

locals {
  partition = split(":", data.aws_vpc.this.arn)[1]
  region    = split(":", data.aws_vpc.this.arn)[3]
  account   = data.aws_vpc.this.owner_id
}

resource "aws_iam_role" "node" {
  name_prefix = "${var.name}-"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "node" {
  name = "keepmesh"
  role = aws_iam_role.node.name
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect   = "Allow"
        Action   = ["ec2:DescribeNetworkInterfaces", "ec2:DescribeRouteTables"]
        Resource = "*" # AWS cannot restrict these
      },
      {
        Effect   = "Allow"
        Action   = "ec2:ReplaceRoute"
        Resource = [for id in var.route_table_ids : "arn:${local.partition}:ec2:${local.region}:${local.account}:route-table/${id}"]
      },
      {
        # A data source for the parameter would put the key into the state.
        Effect   = "Allow"
        Action   = "ssm:GetParameter"
        Resource = "arn:${local.partition}:ssm:${local.region}:${local.account}:parameter/${trimprefix(var.key_parameter, "/")}"
      },
    ]
  })
}

resource "aws_iam_instance_profile" "node" {
  name_prefix = "${var.name}-"
  role        = aws_iam_role.node.name
}

resource "aws_security_group" "cluster" {
  name_prefix = "${var.name}-"
  description = "Traffic between the nodes of a keepmesh cluster"
  vpc_id      = var.vpc_id

  ingress {
    description = "Raft and the node API"
    protocol    = "tcp"
    from_port   = 7946
    to_port     = 7946
    self        = true
  }

  ingress {
    description = "gossip and adverts"
    protocol    = "udp"
    from_port   = 7946
    to_port     = 7947
    self        = true
  }

  ingress {
    description = "ping"
    protocol    = "icmp"
    from_port   = 8
    to_port     = -1
    self        = true
  }

  egress {
    description = "the nodes, the APIs, the package and the backends"
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }

  lifecycle {
    create_before_destroy = true
  }
}

# The interfaces outlive the machines, so the seeds and the routes stay valid when one is replaced.
resource "aws_network_interface" "node" {
  count             = 3
  subnet_id         = var.subnet_ids[count.index]
  security_groups   = concat([aws_security_group.cluster.id], var.security_group_ids)
  source_dest_check = false
  tags              = { Name = "${var.name}-${count.index + 1}" }

  lifecycle {
    precondition {
      condition     = length(distinct(data.aws_subnet.node[*].availability_zone)) == 3
      error_message = "The subnets must be in three different zones, or the loss of one zone ends the quorum."
    }
  }
}

resource "aws_route" "floating" {
  count                  = length(var.route_table_ids)
  route_table_id         = var.route_table_ids[count.index]
  destination_cidr_block = "${var.floating_address}/32"
  network_interface_id   = aws_network_interface.node[0].id

  lifecycle {
    # keepmesh points the route at the holder. Pointing it back would cut the clients off.
    ignore_changes = [network_interface_id]
  }
}

resource "aws_instance" "node" {
  count                = 3
  ami                  = var.ami
  instance_type        = var.instance_type
  key_name             = var.key_name
  iam_instance_profile = aws_iam_instance_profile.node.name
  tags                 = { Name = "${var.name}-${count.index + 1}" }

  user_data = templatefile("${path.module}/user-data.sh.tftpl", {
    cluster_name     = var.name
    node_name        = "${var.name}-${count.index + 1}"
    address          = aws_network_interface.node[count.index].private_ip
    seeds            = join(" ", aws_network_interface.node[*].private_ip)
    floating_address = var.floating_address
    route_tables     = join(",", var.route_table_ids)
    region           = local.region
    key_parameter    = var.key_parameter
    package_url      = var.package_url
  })

  primary_network_interface {
    network_interface_id = aws_network_interface.node[count.index].id
  }

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  depends_on = [aws_iam_role_policy.node, aws_route.floating]

  lifecycle {
    # A change of the first four would stop all three machines together. It reaches a machine when that
    # is replaced. source_dest_check belongs to the interface.
    ignore_changes = [ami, instance_type, user_data, key_name, source_dest_check]
  }
}
