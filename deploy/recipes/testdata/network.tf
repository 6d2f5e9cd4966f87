# What the module in docs/recipes/terraform.md refers to, for moto. It is created in the same apply.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {}
variable "ami" {}
variable "package_url" {}

provider "aws" {
  region                      = "eu-central-1"
  access_key                  = "operator"
  secret_key                  = "unused"
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true

  endpoints {
    ec2 = var.endpoint
    iam = var.endpoint
    ssm = var.endpoint
    sts = var.endpoint
  }
}

resource "aws_vpc" "main" {
  cidr_block = "10.0.0.0/16"
}

resource "aws_subnet" "private" {
  count             = 3
  vpc_id            = aws_vpc.main.id
  cidr_block        = "10.0.${count.index + 1}.0/24"
  availability_zone = "eu-central-1${["a", "b", "c"][count.index]}"
}

resource "aws_route_table" "clients" {
  count  = 2
  vpc_id = aws_vpc.main.id
}

resource "aws_route_table" "other" {
  vpc_id = aws_vpc.main.id
}

resource "aws_security_group" "service" {
  vpc_id = aws_vpc.main.id
}

output "other_table" {
  value = aws_route_table.other.id
}
